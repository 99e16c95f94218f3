/* Live throughput and latency of the cluster or of one member. */
import { lineChart } from './chart.js';
import { card } from './dom.js';
import { micros, rate } from './format.js';

export function liveCharts(of) {
    const throughput = lineChart({
        label: `Requests per second, ${of}`,
        format: rate,
        series: [
            { label: 'reads', colour: '--read' },
            { label: 'writes', colour: '--write' },
        ],
    });
    const latency = lineChart({
        label: `Latency, ${of}`,
        format: micros,
        series: [
            { label: 'median', colour: '--read' },
            { label: 'p99', colour: '--slow' },
        ],
    });
    return {
        elements: [card('Requests', throughput.element), card('Latency', latency.element)],
        update(history) {
            const { time, reads, writes, p50, p99 } = history;
            if (time.length < 2) return; /* a line needs two points */
            const last = values => values[values.length - 1];
            throughput.update(
                [time, reads, writes],
                `${rate(last(reads))} reads, ${rate(last(writes))} writes`,
            );
            latency.update([time, p50, p99], `median ${micros(last(p50))}, p99 ${micros(last(p99))}`);
        },
        close() {
            throughput.close();
            latency.close();
        },
    };
}
