// Pieces that several pages use.

import { h } from "./dom.js";
import { sentence, visible } from "./format.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {"ok" | "warn" | "bad" | "note" | "plain"} Level */
/** @typedef {{level: Level, about?: string, text: string, command?: string}} Advice */

/** @param {Level} level @param {string} text */
export const badge = (level, text) => h(`span.badge.${level}`, null, text);

/** @param {string} title @param {Child} aside @param {...Child} content */
export const card = (title, aside, ...content) => h("section.card", null, h("header", null, h("h2", null, title), aside), content);

/** @param {string} title @param {...Child} more */
export const empty = (title, ...more) => h("div.empty", null, h("h3", null, title), more);

export const loading = () => h("div.loading", { role: "status", "aria-label": "Loading" }, h("i"), h("i"), h("i"));

/** @param {import("./net.js").Failure} failure @param {boolean} [stale] an older answer is still shown */
export function failed(failure, stale = false) {
  const denied = failure.status === 401 || failure.status === 403;
  const text = sentence(failure.message).replace(/[^.?]$/, "$&.") + (stale ? " What you see is the last answer." : "");
  return h("div.failure", { role: "alert" }, advice({ level: denied ? "note" : "bad", about: denied ? "not allowed" : "", text }));
}

/** @param {Advice} a */
export function advice(a) {
  const text = visible(a.about && a.text.startsWith(a.about + " ") ? a.text.slice(a.about.length + 1) : a.text);
  return h(`div.advice.${a.level}`, null, h("p", null, a.about && h("b", null, sentence(visible(a.about)), ": "), text), a.command && command(a.command));
}

/** Shows a command, with a button that copies it. @param {string} text */
export function command(text) {
  return [
    h("div.command", null, h("code", null, visible(text)), copy(text)),
    text.includes('"$DB"') && h("p.hint", null, "Set DB to the address of this view's database, with its user and password."),
  ];
}

/** @param {string} text */
export function copy(text) {
  /** @param {{currentTarget: HTMLElement}} event */
  async function onclick({ currentTarget: button }) {
    button.dataset.copied = await navigator.clipboard.writeText(text).then(() => "Copied", () => "Refused");
    setTimeout(() => delete button.dataset.copied, 1500);
  }
  return h("button.copy", { type: "button", onclick }, h("span", null, "Copy"));
}

/**
 * @param {[string, string?][]} columns the title and the classes of each
 * @param {{cells: Child[], selected?: boolean}[]} rows
 */
export function table(columns, rows) {
  const classes = (/** @type {number} */ i) => (columns[i][1] ? "." + columns[i][1] : "");
  return h("div.scroll", null, h("table", null,
    h("thead", null, h("tr", null, columns.map(([title], i) => h("th" + classes(i), { scope: "col" }, title)))),
    h("tbody", null, rows.map((row) => h(row.selected ? "tr.selected" : "tr", null, row.cells.map((cell, i) => h("td" + classes(i), null, cell)))))));
}

/** A link that looks like a button. Without a target, it is disabled. @param {string} text @param {string | false} to @param {string} [key] */
export const button = (text, to, key) => h("a.button", { href: to, "aria-disabled": !to && "true", "data-key": to && key }, text);

/** @param {[string, Child][]} pairs */
export const facts = (pairs) => h("dl.facts", null, pairs.map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, value))));
