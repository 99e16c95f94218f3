/* A member selector that follows changes in the cluster's membership. */
import { el, select } from './dom.js';
import { cluster, self } from './watch.js';

export function memberSelect(label, chosen, onchange) {
    const element = select(label, [], { onchange });
    const list = element.querySelector('select');
    let known = '';
    function update() {
        const addresses = cluster.nodes.map(node => node.address);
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
