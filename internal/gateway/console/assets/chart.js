// A line chart of the last minutes.

import { h } from "./dom.js";
import { time } from "./format.js";

/** @typedef {{at: number, values: (number | null)[]}} Point one value for each line; null leaves a gap */

const width = 600;
const height = 100;
const gapMs = 15e3; // the page was not looking

/** Adds a point, and forgets those that have left the chart. @param {Point[]} points @param {Point} point @param {number} spanMs */
export function record(points, point, spanMs) {
  points.push(point);
  while (points[0].at < point.at - spanMs) points.shift();
}

/** Returns the next round number. @param {number} n */
function ceiling(n) {
  const power = 10 ** Math.floor(Math.log10(n));
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= n) ?? 10);
}

/**
 * @param {object} o
 * @param {string} o.name for screen readers
 * @param {Point[]} o.points
 * @param {number} o.spanMs the longest time that it shows; a young chart shows less
 * @param {(value: number) => string} o.format
 * @param {number} o.least the lowest top of the scale
 * @param {string} [o.instead] shown in the place of the lines
 */
export function chart({ name, points, spanMs, format, least, instead }) {
  const now = points.at(-1)?.at ?? 0;
  const span = [30e3, 60e3, 120e3].find((s) => s < spanMs && s >= now - (points[0]?.at ?? now)) ?? spanMs;
  const top = ceiling(Math.max(least, ...points.flatMap((p) => p.values.map((v) => v ?? 0))));
  const x = (/** @type {Point} */ p) => Math.round(width * (1 - (now - p.at) / span));
  const y = (/** @type {number} */ v) => (height * (1 - v / top)).toFixed(1);
  const lines = (points[0]?.values ?? []).map((_, line) => {
    const paths = runs(points, line).map((run) => ({ run, d: "M" + run.map((p) => `${x(p)},${y(p.values[line] ?? 0)}`).join("L") + "h0" }));
    return [
      line === 0 && h("path.area", { d: paths.map(({ run, d }) => `${d}V${height}H${x(run[0])}Z`).join("") }),
      h(`path.line.line${line}`, { d: paths.map(({ d }) => d).join("") }),
    ];
  });
  const tips = points.map((p, i) => {
    const left = i ? x(points[i - 1]) : x(p);
    const text = `${time(p.at).slice(11, 19)} UTC: ${p.values.map((v) => (v == null ? "–" : format(v))).join(", ")}`;
    return h("rect.tip", { x: left, width: Math.max(0, x(p) - left), height }, h("title", null, text));
  });
  return h("div.chart", null,
    h("div.scale", { "aria-hidden": "true" }, h("span", null, format(top)), h("span", null, format(top / 2)), h("span", null, "0")),
    h("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", role: "img", "aria-label": name },
      [0, height / 2, height].map((at) => h("line.rule", { x2: width, y1: at, y2: at })), lines, tips),
    h("div.times", { "aria-hidden": "true" }, h("span", null, span < 60e3 ? `${span / 1e3} s ago` : `${span / 60e3} min ago`), h("span", null, "now")),
    instead && h("p.instead", null, h("span", null, instead)));
}

/** Splits a line at its gaps. @param {Point[]} points @param {number} line */
function runs(points, line) {
  /** @type {Point[][]} */
  const all = [];
  points.forEach((p, i) => {
    if (p.values[line] == null) return;
    if (!i || points[i - 1].values[line] == null || p.at - points[i - 1].at > gapMs) all.push([]);
    all[all.length - 1].push(p);
  });
  return all;
}
