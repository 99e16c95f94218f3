/* Modal dialogs. Escape or a click outside cancels them. */
import { el } from './dom.js';

/* `submit` runs when the form is submitted. If it throws, the error is shown and the dialog stays open.
 * Returns its result, or null. */
export function form(title, children, action, submit, kind = 'main') {
    return new Promise(resolve => {
        const error = el('p.error', { role: 'alert', hidden: true });
        const yes = el('button', { class: kind }, action);
        const no = el('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel');
        const body = el(
            'form',
            { method: 'dialog', onsubmit: send },
            el('h2', { id: 'dialog-title' }, title),
            children,
            error,
            el('div.buttons', no, yes),
        );
        const dialog = el('dialog', { 'aria-labelledby': 'dialog-title' }, body);
        let result = null;
        async function send(event) {
            event.preventDefault();
            yes.disabled = true;
            try {
                result = await submit(new FormData(body));
                dialog.close();
            } catch (problem) {
                error.textContent = problem.message;
                error.hidden = false;
            }
            yes.disabled = false;
        }
        dialog.addEventListener('close', () => {
            dialog.remove();
            resolve(result);
        });
        dialog.addEventListener('click', event => event.target === dialog && dialog.close());
        document.body.append(dialog);
        dialog.showModal();
    });
}
