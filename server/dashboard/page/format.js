/* Human-readable formatting of numbers. */

const plain = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });

export const count = n => plain.format(n);

/* Formats with about three significant digits. */
const short = n => (n >= 100 || n === 0 ? n.toFixed(0) : n >= 10 ? n.toFixed(1) : n.toFixed(2));

export function bytes(n) {
    const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
    let unit = 0;
    for (; n >= 1024 && unit < units.length - 1; unit++) n /= 1024;
    return unit === 0 ? `${count(n)} B` : `${short(n)} ${units[unit]}`;
}

export function micros(us) {
    if (us === null || us === undefined || Number.isNaN(us)) return '–';
    return us < 1000 ? `${short(us)} µs` : us < 1e6 ? `${short(us / 1000)} ms` : `${short(us / 1e6)} s`;
}

export const rate = n =>
    n === null || n === undefined
        ? '–'
        : n >= 10000
          ? `${short(n / 1000)}k/s`
          : `${n < 10 && n > 0 ? n.toFixed(1) : count(n)}/s`;

export function duration(seconds) {
    const units = [
        ['d', 86400],
        ['h', 3600],
        ['min', 60],
        ['s', 1],
    ];
    const parts = [];
    for (const [name, size] of units) {
        const n = Math.floor(seconds / size);
        seconds -= n * size;
        if (n > 0 && parts.length < 2) parts.push(`${n} ${name}`);
    }
    return parts.join(' ') || '0 s';
}

/* Formats the age of a backup, which is null if there was none and undefined if it is unknown. */
export function backupAge(seconds) {
    if (seconds === undefined) return '–';
    if (seconds === null) return 'never';
    const unit = seconds < 60 ? 1 : seconds < 3600 ? 60 : seconds < 2 * 86400 ? 3600 : 86400;
    return `${duration(seconds - (seconds % unit))} ago`;
}

export const percent = share =>
    share === null || share === undefined ? '–' : `${(100 * share).toFixed(1)} %`;

/* Formats a cell's JSON value. */
export const cellText = value => (typeof value === 'object' ? JSON.stringify(value) : String(value));

export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

/* Lists the first few names. */
export const some = names =>
    names.slice(0, 3).join(', ') + (names.length > 3 ? ` and ${count(names.length - 3)} more` : '');
