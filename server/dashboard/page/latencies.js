/* Histograms in the format of `proxyhistograms`: [[upper bound in µs, requests since the start] …]. The
 * difference between two samples gives the requests in that interval. */

/* Returns a Map from bound to count. After a restart the node counts from 0 again. */
export function between(before, after) {
    const had = new Map(before);
    const restarted = after.reduce((sum, [, n]) => sum + n, 0) < before.reduce((sum, [, n]) => sum + n, 0);
    const seen = new Map();
    for (const [bound, n] of after) {
        const more = n - (restarted ? 0 : had.get(bound) || 0);
        if (more > 0) seen.set(bound === null ? Infinity : bound, more);
    }
    return seen;
}

export function merge(histograms) {
    const all = new Map();
    for (const histogram of histograms)
        for (const [bound, n] of histogram) all.set(bound, (all.get(bound) || 0) + n);
    return all;
}

/* Returns the requests of `all` that are not in `part`. */
export const without = (all, part) =>
    new Map([...all].map(([bound, n]) => [bound, n - (part.get(bound) || 0)]).filter(([, n]) => n > 0));

export const total = histogram => [...histogram.values()].reduce((sum, n) => sum + n, 0);

/* The last bucket has no upper bound, so this minimum is used for it. */
const LONGEST_US = 21e6;

/* Returns microseconds, or null if there were no requests. */
export function percentile(histogram, p) {
    const wanted = Math.max(1, Math.ceil(p * total(histogram)));
    let seen = 0;
    for (const [bound, n] of [...histogram].sort((a, b) => a[0] - b[0])) {
        seen += n;
        if (seen >= wanted) return Math.min(bound, LONGEST_US);
    }
    return null;
}
