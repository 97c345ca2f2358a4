// The charts of the overview. The gateway gives counters, and two samples of them give a point.

import { chart, record } from "./chart.js";
import { h } from "./dom.js";
import { duration, number, short } from "./format.js";

/** @typedef {{epoch: string, conflicts: number, bounds_us: number[], latency: number[]}} Counts */
/** @typedef {{at_ms: number, marks: (number | null)[], servers: Record<string, Counts> | null, lacking?: string}} Sample */
/** @typedef {import("./chart.js").Point} Point */

const spanMs = 300e3;

export class Traffic {
  /** @type {Sample | null} */ last = null;
  /** @type {number[]} the highest mark of each partition so far; a server that takes over may tell a lower one */ marks = [];
  /** @type {Point[]} */ appends = [];
  /** @type {Point[]} */ conflicts = [];
  /** @type {Point[]} */ latency = [];

  /** @param {Sample} sample */
  add(sample) {
    const [last, at] = [this.last, sample.at_ms];
    if (last && at <= last.at_ms) return;
    let appended = 0;
    sample.marks.forEach((mark, p) => {
      if (mark == null) return;
      appended += Math.max(0, mark - (this.marks[p] ?? mark));
      this.marks[p] = Math.max(mark, this.marks[p] ?? mark);
    });
    this.last = sample;
    if (!last) return;
    const seconds = (at - last.at_ms) / 1000;
    const since = difference(last.servers ?? {}, sample.servers ?? {});
    record(this.appends, { at, values: [sample.marks.some((mark) => mark != null) ? appended / seconds : null] }, spanMs);
    record(this.conflicts, { at, values: [since && since.conflicts / seconds] }, spanMs);
    record(this.latency, { at, values: [0.5, 0.99].map((q) => since && quantile(since, q)) }, spanMs);
  }

  /** @param {string} [failure] why there is no new sample */
  show(failure) {
    const lacking = failure ?? this.last?.lacking;
    const rate = (/** @type {Point[]} */ points) => {
      const value = failure ? null : points.at(-1)?.values[0];
      return [h(value == null ? "b.none" : "b", null, value == null ? "–" : value < 10 ? short(value) : number(Math.round(value))), " per second"];
    };
    const latency = ["median", "99th percentile"].map((name, i) => {
      const value = failure ? null : this.latency.at(-1)?.values[i];
      return h(`span.legend.line${i}`, { title: name }, h(value == null ? "b.none" : "b", null, value == null ? "–" : duration(value)), i ? " p99" : " p50");
    });
    const idle = this.latency.length > 0 && this.latency.every((p) => p.values[0] == null);
    return [
      tile("Appends", rate(this.appends), { points: this.appends, format: short, least: 10, instead: failure }),
      tile("Conflicts", rate(this.conflicts), { points: this.conflicts, format: short, least: 10, instead: lacking }),
      tile("Commit latency", latency, { points: this.latency, format: duration, least: 1, instead: lacking ?? (idle ? "No commits in this time" : "") }),
    ];
  }
}

/**
 * @param {string} name
 * @param {import("./dom.js").Child} value
 * @param {{points: Point[], format: (v: number) => string, least: number, instead?: string}} lines
 */
const tile = (name, value, lines) =>
  h("section.card.tile", { "data-chart": name }, h("h2", null, name), h("p.figure", null, value), chart({ name, spanMs, ...lines }));

/**
 * Sums up what the servers have counted between two samples. A server whose partitions have changed is left out.
 * @param {Record<string, Counts>} before
 * @param {Record<string, Counts>} after
 * @returns {Counts | null}
 */
function difference(before, after) {
  /** @type {Counts | null} */
  let sum = null;
  for (const [server, now] of Object.entries(after)) {
    const then = before[server];
    if (then?.epoch !== now.epoch) continue;
    sum ??= { ...now, conflicts: 0, latency: now.latency.map(() => 0) };
    sum.conflicts += Math.max(0, now.conflicts - then.conflicts);
    sum.latency = sum.latency.map((n, i) => n + Math.max(0, now.latency[i] - then.latency[i]));
  }
  return sum;
}

/** Estimates a quantile in milliseconds, or returns null without commits. @param {Counts} counts @param {number} q */
function quantile({ bounds_us: bounds, latency }, q) {
  let rank = q * latency.reduce((a, b) => a + b, 0);
  for (const [i, n] of latency.entries()) {
    const low = bounds[i - 1] ?? 0;
    if (n > 0 && rank <= n) return (low + (((bounds[i] ?? low) - low) * rank) / n) / 1000;
    rank -= n;
  }
  return null;
}
