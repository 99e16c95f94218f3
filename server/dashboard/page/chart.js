/* Line charts over time or a number. They are drawn by uPlot, which is loaded on first use. */
import { el } from './dom.js';

let loading = null;

function load() {
    loading ||= new Promise((resolve, reject) => {
        document.head.append(
            el('link', { rel: 'stylesheet', href: '/dashboard/uPlot.min.css' }),
            el('script', { src: '/dashboard/uPlot.iife.min.js', onload: resolve, onerror: reject }),
        );
    });
    loading.catch(() => (loading = null)); /* the next chart tries again */
    return loading;
}

/* Resolves a custom property to its colour in the current theme, because a canvas needs the value. */
const probe = document.body.appendChild(el('i', { hidden: true }));
function style(name) {
    probe.style.color = `var(${name})`;
    return getComputedStyle(probe).color;
}

const open = new Set();
/* A canvas must be redrawn when the theme changes. */
export const redrawCharts = () => open.forEach(plot => plot.redraw(false));

function axis(extra) {
    const grid = { stroke: () => style('--line'), width: 1 };
    return {
        stroke: () => style('--quiet'),
        font: '12px system-ui, sans-serif',
        grid,
        ticks: { show: false },
        ...extra,
    };
}

const DAY = 86400;

/* Formats ticks as 14:05:30 or 14:05, or as the date where the day changes. `timeZone` defaults to the
 * browser's. */
function times(ticks, timeZone) {
    const step = ticks.length > 1 ? ticks[1] - ticks[0] : 1;
    const form = options => t => new Date(1000 * t).toLocaleString('en-GB', { timeZone, ...options });
    const day = form({ day: 'numeric', month: 'short' });
    const second = step < 60 ? '2-digit' : undefined;
    const hour = form({ hour: '2-digit', minute: '2-digit', second });
    const isNewDay = i => i > 0 && day(ticks[i]) !== day(ticks[i - 1]);
    const labels = ticks.map((t, i) => (step >= DAY || isNewDay(i) ? day(t) : hour(t)));
    return labels.map((label, i) => (label === labels[i - 1] ? '' : label));
}

/* Returns the indexes of the values that border on a gap. They are drawn as dots, because the line of a
 * single value has no length, and that of a few is shorter than a pixel. */
const besideGaps = values =>
    values.flatMap((value, i) => (value !== null && [values[i - 1], values[i + 1]].includes(null) ? i : []));

/* `series` is [{label, colour: a custom property's name}]. `format` formats a value. `summary` gives the
 * newest values as text, for screen readers. With `time`, x is in seconds since 1970, displayed in
 * `timeZone` (default: the browser's). */
export function lineChart({
    label,
    series,
    format,
    time = true,
    timeZone,
    height = 170,
    points = false,
    fromZero = true,
}) {
    const box = el(
        'div.chart',
        { role: 'img', 'aria-label': label },
        el('p.hint', 'The chart starts with the next sample.'),
    );
    let plot = null,
        data = null,
        closed = false;
    /* The legend shows the values under the pointer, or else the newest. */
    const newest = drawn => drawn.cursor.idx ?? drawn.setLegend({ idx: data[0].length - 1 }, false);
    const options = () => ({
        width: box.clientWidth || 300,
        height,
        cursor: { points: { size: 6 }, drag: { x: !time, y: false } },
        legend: { live: true },
        ...(timeZone ? { tzDate: t => window.uPlot.tzDate(new Date(1000 * t), timeZone) } : {}),
        scales: { x: { time }, y: fromZero ? { range: (_, min, max) => [0, max > 0 ? max * 1.1 : 1] } : {} },
        hooks: { ready: [newest] },
        axes: [
            axis({ space: 80, size: 30, ...(time ? { values: (_, ticks) => times(ticks, timeZone) } : {}) }),
            axis({ size: 68, space: 36, values: (_, ticks) => ticks.map(format) }),
        ],
        series: [
            { label: time ? 'time' : 'x', ...(time ? { value: '{HH}:{mm}:{ss}' } : {}) },
            ...series.map(one => ({
                label: one.label,
                width: 2,
                stroke: () => style(one.colour),
                points: {
                    show: points,
                    fill: () => style(one.colour),
                    filter: (drawn, i) => (points ? null : besideGaps(drawn.data[i])),
                },
                value: (_, value) => (value === null || value === undefined ? '–' : format(value)),
            })),
        ],
    });
    const resize = new ResizeObserver(() => plot?.setSize({ width: box.clientWidth, height }));
    async function begin() {
        await load();
        if (closed) return;
        box.replaceChildren();
        plot = new window.uPlot(options(), data, box);
        open.add(plot);
        resize.observe(box);
    }
    return {
        element: box,
        update(newData, summary = '') {
            const first = data === null;
            data = newData;
            if (first)
                begin().catch(() => {
                    box.textContent = 'The chart could not be loaded.';
                });
            if (plot && !first) {
                plot.setData(data);
                newest(plot);
            }
            box.setAttribute('aria-label', `${label}: ${summary}`);
        },
        close() {
            closed = true;
            resize.disconnect();
            open.delete(plot);
            plot?.destroy();
        },
    };
}
