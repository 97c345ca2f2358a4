// One version of a view, with its lag over time.

import { chart, record } from "./chart.js";
import { h } from "./dom.js";
import { counted, duration, number, short, visible } from "./format.js";
import { advice, badge, facts, judged } from "./parts.js";
import { transactionURL } from "./route.js";

/**
 * @typedef {object} View
 * @property {string} name
 * @property {number} version
 * @property {string} [place]
 * @property {"active" | "building" | "retired"} [role]
 * @property {number} applied
 * @property {number | null} behind
 * @property {number} dead
 * @property {number} skipped
 * @property {boolean} stopped
 * @property {boolean} paused
 * @property {boolean} [broken]
 * @property {boolean} foreign
 * @property {boolean} still
 * @property {{partition: number, next: number, behind: number}[] | null} lagging
 * @property {import("./parts.js").Advice[] | null} advice
 */
/** @typedef {{lag: import("./chart.js").Point[]}} History */

const spanMs = 300e3;
const trendMs = 15e3;

/** @type {Map<string, History>} */
const histories = new Map();

/** @param {number} source @param {View} v */
const keyOf = (source, v) => JSON.stringify([source, v.place, v.name, v.version]);

/** Adds a sample to the history of views. @param {number} source @param {number} at @param {View[]} views */
export function observe(source, at, views) {
  for (const v of views) {
    const past = histories.get(keyOf(source, v)) ?? { lag: [] };
    if (past.lag.at(-1)?.at !== at) record(past.lag, { at, values: [v.behind] }, spanMs);
    histories.set(keyOf(source, v), past);
  }
}

/** Returns the milliseconds until the lag is gone, if it has been falling. @param {History} past */
function timeLeft({ lag }) {
  const last = lag[lag.length - 1];
  const first = lag.find((p) => p.at >= last.at - trendMs) ?? last;
  const [then, now] = [first.values[0] ?? 0, last.values[0] ?? 0];
  return now > 0 && then > now && last.at - first.at > 2000 ? (now * (last.at - first.at)) / (then - now) : null;
}

/** @param {View} v */
function troubleOf(v) {
  if (v.stopped) return "stopped";
  if (v.broken) return "view broken";
  if (v.paused) return "paused";
  if (v.dead) return "incomplete";
  if (v.behind == null) return v.foreign ? "another log" : "lag not known";
  return v.still && "not moving";
}

/** @param {View} v */
const stateOf = (v) => judged(v.advice, troubleOf(v), v.behind ? badge("note", "behind") : badge("ok", "up to date"));

/** @param {number} source @param {View} v */
export function view(source, v) {
  const past = /** @type {History} */ (histories.get(keyOf(source, v)));
  const total = v.applied + (v.behind ?? 0);
  const left = v.still ? null : timeLeft(past);
  return h("article.card.view", null,
    h("header", null,
      h("h3", null, visible(v.name)), h("span.chip", null, `version ${v.version}`), v.role && h(`span.chip.${v.role}`, null, v.role),
      v.place && h("span.count", null, "in " + visible(v.place)), h("span.badges", null, stateOf(v))),
    h("div.columns", null,
      h("div", null,
        facts([
          ["Lag", v.behind == null ? "–" : number(v.behind)],
          ["Applied", number(v.applied)],
          ["Dead letters", h(v.dead ? "span.alarm" : "span", null, number(v.dead))],
          ...(v.skipped ? [/** @type {[string, string]} */ (["Skipped", number(v.skipped)])] : []),
        ]),
        v.behind != null && h("div.done", null,
          h("progress", { max: total || 1, value: total ? v.applied : 1, "aria-label": "Share of the log that is applied" }),
          h("p.hint", null, total ? `${Math.floor((1000 * v.applied) / total) / 10}% of ${counted(total, "transaction")}` : "The log is empty", left != null && left > 2000 && `, about ${duration(left)} left`)),
        h("p.hint.lagging", null, !!v.lagging?.length && ["Next to apply: ", v.lagging.map((l) =>
          h("a.chip", { href: transactionURL(l.partition, l.next), title: `Partition ${l.partition} is ${number(l.behind)} behind. Show its next transaction` }, `${l.partition} / ${l.next}`))])),
      h("div.lag", null, h("p.hint", null, "Lag in transactions"), chart({ name: "Lag in transactions", points: past.lag, spanMs, format: short, least: 10 }))),
    !!v.advice?.length && h("div.advices", null, v.advice.map(advice)));
}
