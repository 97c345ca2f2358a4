// The dead letters of a database.

import { h } from "./dom.js";
import { counted, number, time, visible } from "./format.js";
import { badge, card, command, entry } from "./parts.js";
import { transactionURL } from "./route.js";

/**
 * @typedef {object} Letter
 * @property {string} view
 * @property {number} version
 * @property {number} partition
 * @property {number} id
 * @property {"dead" | "held" | "retry"} state
 * @property {string} kind
 * @property {string} key
 * @property {string} code
 * @property {string} cause
 * @property {number} attempts
 * @property {string} failed_at
 * @property {string} show
 * @property {string} retry
 * @property {string} discard
 */

/** @type {Record<string, import("./parts.js").Level>} */
const levels = { dead: "bad", held: "warn", retry: "note" };

/** @param {number} source @param {Letter[]} all @param {import("./view.js").View[]} views */
export function letters(source, all, views) {
  const open = views.reduce((sum, v) => sum + v.dead, 0);
  const foreign = (/** @type {Letter} */ l) => views.some((v) => v.foreign && v.name === l.view && v.version === l.version);
  return card("Dead letters", h("span.count", null, open > all.length ? `the first ${all.length} of ${number(open)}` : all.length),
    h("ul.entries.letters", null, all.map((l) => entry(
      [source, l.view, l.version, l.partition, l.id].join("."),
      [badge(levels[l.state] ?? "plain", l.state), h("b", null, `${visible(l.view)} v${l.version}`), h("span.position", null, `${l.partition} / ${l.id}`), l.kind && h("span.chip", null, visible(l.kind))],
      l.cause || "It waits behind an earlier dead letter that changes the same data.",
      () => details(l, foreign(l))))));
}

/** @param {Letter} l @param {boolean} foreign its view is not made from this log */
function details(l, foreign) {
  const about = [l.code && `Code ${l.code}`, l.key && `key ${l.key}`, counted(l.attempts, "attempt"), `${time(l.failed_at).slice(0, 19)} UTC`];
  return [
    h("p.hint", null, visible(about.filter(Boolean).join(" · ")), !foreign && [" · ", h("a", { href: transactionURL(l.partition, l.id) }, "Show it in the log")]),
    l.state === "dead" && [h("p", null, "Remove the cause, and then retry it:"), command(l.retry), h("p", null, "Or let this view alone do without it for good, with the reason in WHY:"), command(l.discard)],
    l.state === "retry" && h("p", null, "A retry was asked for. Make sure that the view's process runs."),
    l.state !== "dead" && [h("p", null, "To print it:"), command(l.show)],
  ];
}
