/* Converts the members' responses to GET history (server/http/history.h) into points of the charts. */
import { between, merge, percentile } from './latencies.js';

const STEP_S = 5;
const STEPS_MAX = 120;

/* Returns a member's intervals in seconds of the browser's clock. The response arrived at `now`. The last
 * interval may have just begun, so a rate is taken over at least a second. */
export const intervals = (response, now) =>
    response.map(({ age_ms, duration_ms, reads, writes, buckets }) => ({
        start: now - (age_ms + duration_ms) / 1000,
        end: now - age_ms / 1000,
        reads: reads / Math.max(1, duration_ms / 1000),
        writes: writes / Math.max(1, duration_ms / 1000),
        latencies: between([], buckets),
    }));

/* Combines several members' {reads, writes, latencies} into one point. */
export function combine(time, parts) {
    const all = merge(parts.map(part => part.latencies));
    const sum = name => parts.reduce((n, part) => n + part[name], 0);
    return {
        time,
        reads: sum('reads'),
        writes: sum('writes'),
        p50: percentile(all, 0.5),
        p99: percentile(all, 0.99),
    };
}

/* Returns the combined points of the members' intervals, oldest first. Members take their samples at
 * different moments, so the points end where the first of the histories ends. No interval but the last is
 * shorter than a step, so each of them up to there contributes to a point. */
export function points(members) {
    const lists = members.filter(list => list.length);
    if (lists.length === 0) return [];
    const newest = Math.min(...lists.map(list => list.at(-1).end));
    return Array.from({ length: STEPS_MAX }, (_, i) => newest - i * STEP_S)
        .reverse()
        .flatMap(time => {
            const started = lists.filter(list => list[0].start <= time);
            const parts = started.map(list => list.find(interval => time <= interval.end));
            return parts.length ? [combine(time, parts)] : [];
        });
}
