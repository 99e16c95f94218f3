/* Builds elements from names, attributes and children. Data from the cluster is always inserted as
 * text, never as HTML. */

const SVG = 'http://www.w3.org/2000/svg';

/* `what` is a tag name followed by dot-separated classes. `rest` is optional attributes, then children:
 * text, elements, lists of them, or null. */
function make(create, what, rest) {
    const [name, ...classes] = what.split('.');
    const element = create(name);
    const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
    element.classList.add(...classes);
    for (const [key, value] of Object.entries(attributes)) {
        if (value === null || value === undefined || value === false) continue;
        if (key.startsWith('on')) element.addEventListener(key.slice(2), value);
        else element.setAttribute(key, value === true ? '' : value);
    }
    element.append(...rest.flat(2).filter(child => child !== null && child !== undefined));
    return element;
}

export const el = (what, ...rest) => make(name => document.createElement(name), what, rest);
export const svg = (what, ...rest) => make(name => document.createElementNS(SVG, name), what, rest);

/* Updates only the parts that changed, so that text selection and screen readers are not disturbed. */
export function setText(element, text) {
    if (element.textContent !== text) element.textContent = text;
}

export const card = (title, ...children) => el('section.card', el('h2', title), ...children);

/* Renders a vertical list of names and values. */
export const facts = pairs =>
    el(
        'dl.facts',
        pairs.map(([name, value]) => el('div', el('dt', name), el('dd', value))),
    );

/* Draws a fraction from 0 to 1 as a bar behind its text. */
export function bar(share, text) {
    const element = el('span.bar', text);
    element.style.setProperty('--share', `${Math.round(1000 * Math.min(1, share || 0)) / 10}%`);
    return element;
}

export const select = (label, options, attributes = {}) =>
    el(
        'label',
        el('span', label),
        el(
            'select',
            attributes,
            options.map(([value, text, selected]) => el('option', { value, selected }, text)),
        ),
    );
