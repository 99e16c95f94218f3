/* A member selector that follows changes in the cluster's membership. */
import { el, select } from './dom.js';
import { cluster, self } from './watch.js';

export const ALL = 'All nodes';

/* `extra` lists choices that precede the members, such as ALL. */
export function memberSelect(label, chosen, onchange, extra = []) {
    const element = select(label, [], { onchange });
    const list = element.querySelector('select');
    let known = '';
    function update() {
        const addresses = [...extra, ...cluster.nodes.map(node => node.address)];
        if (known === addresses.join()) return;
        known = addresses.join();
        const value = list.value || chosen || self();
        list.replaceChildren(
            ...addresses.map(address =>
                el('option', { value: address, selected: address === value }, address),
            ),
        );
    }
    update();
    return { element, update, value: () => list.value || chosen || '' };
}
