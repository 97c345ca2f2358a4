// Pieces that several pages use.

import { h } from "./dom.js";
import { duration, sentence, visible } from "./format.js";
import { here, param, transactionURL } from "./route.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {"ok" | "warn" | "bad" | "note" | "plain" | "unknown" | "absent"} Level */
/** @typedef {{level: Level, about?: string, text: string, command?: string, runbook?: string, runbook_url?: string, caused_by?: string, stands?: boolean, transaction?: string}} Advice */

/** @param {Level} level @param {string} text */
export const badge = (level, text) => h(`span.badge.${level}`, null, text);

/** The levels of problems, from the most serious. @type {Level[]} */
export const problems = ["bad", "warn", "unknown"];

/** @type {Record<string, [sign: string, word: string]>} */
export const levels = { ok: ["✓", "well"], absent: ["", "none"], unknown: ["?", "not checked"], warn: ["!", "attention"], bad: ["!", "broken"] };

/**
 * Returns a badge in the colour of the most serious finding, so that it agrees with the verdict.
 * @param {Advice[] | null} findings
 * @param {string | false} trouble what is wrong, if the page has a word for it
 * @param {HTMLElement} well the badge if nothing is wrong
 */
export function judged(findings, trouble, well) {
  const level = problems.find((l) => findings?.some((f) => f.level === l));
  if (level) return badge(level, trouble || levels[level][1]);
  return trouble ? badge("plain", trouble) : well;
}

/** @param {string} title @param {Child} aside @param {...Child} content */
export const card = (title, aside, ...content) => h("section.card", null, h("header", null, h("h2", null, title), aside), content);

/** @param {string} title @param {...Child} more */
export const empty = (title, ...more) => h("div.empty", null, h("h2", null, title), more);

export const loading = () => h("div.loading", { role: "status", "aria-label": "Loading" }, h("i"), h("i"), h("i"));

/** @param {import("./net.js").Failure} failure @param {boolean} [stale] an older answer is still shown */
export function failed(failure, stale = false) {
  const denied = failure.status === 401 || failure.status === 403;
  const age = failure.ageMs ? `, from ${duration(1000 * Math.round(failure.ageMs / 1000))} ago` : "";
  const text = sentence(failure.message).replace(/[^.?]$/, "$&.") + (stale ? ` What you see is the last answer${age}.` : "");
  return h("div.failure", { role: "alert" }, advice({ level: denied ? "note" : "bad", about: denied ? "not allowed" : "", text }));
}

/** @param {Advice} a */
export const advice = (a) => explained(a, []);

/** Shows a finding, and beneath it the findings that follow from it. @param {Advice} a @param {Advice[]} consequences */
export function explained(a, consequences) {
  const page = /([\w-]+)\.md/.exec(a.runbook_url ?? "")?.[1];
  const runbook = a.runbook_url && h("p.hint", null, h("a", { href: a.runbook_url, target: "_blank", rel: "noreferrer" }, `Runbook: ${page}`));

  // As in waltz status, the rest of a consequence is advice for other causes, unless it is the error of a job.
  const brief = (/** @type {Advice} */ c) => (c.stands || c.runbook === "retrying" ? c : { ...c, text: c.text.split(/(?<=\.) /)[0] });
  const beneath = consequences.length > 0 && h("div.consequences", null,
    h("p.hint", null, "As a result:"),
    h("ul", null, consequences.map((c) => h("li", null, statement(brief(c)), c.stands && c.command && command(c.command)))));
  return h(`div.advice.${a.level}`, null, h("p", null, statement(a)), a.command && command(a.command), a.transaction && linkTo(a.transaction), runbook, beneath);
}

/** @param {string} position PARTITION:ID */
function linkTo(position) {
  const [partition, id] = position.split(":").map(Number);
  return h("p.hint", null, h("a", { href: transactionURL(partition, id) }, `Show transaction ${position} in the log`));
}

/** @param {Advice} a */
function statement(a) {
  const subject = !!a.about && a.text.startsWith(a.about + " ");
  const text = visible(subject ? a.text.slice(a.about?.length) : a.text);
  return [a.about && h("b", null, sentence(visible(a.about)), !subject && ": "), text];
}

/** Shows a command, with a button that copies it. @param {string} text */
export function command(text) {
  const version = /"\$DB_V(\d+)"/.exec(text)?.[1];
  const uses = (/** @type {string} */ name) => text.includes(`"$${name}"`) || text.includes(`"\${${name}:?}"`);
  return [
    h("div.command", null, h("code", null, visible(text).split(/( )/).map((word) => (word === " " ? word : h("span", null, word)))), copy(text)),
    [...text.matchAll(/"\$\{((DB|SOURCE)_OF_\w+):\?\}"/g)].map(([, name, what]) =>
      h("p.hint", null, `Set ${name} to the address of the database that this sink ${what === "DB" ? "writes" : "captures"}, with its user and password.`)),
    uses("DB") && h("p.hint", null, "Set DB to the address of the service's or view's database, with its user and password."),
    version && h("p.hint", null, `Set DB_V${version} to the address of the database or schema that ends in _v${version}, with its user and password. On PostgreSQL, name the schema in the parameter search_path.`),
    uses("FILE") && h("p.hint", null, "Set FILE to the path of this sink's file."),
    uses("LOG") && h("p.hint", null, "Set LOG to the address of the log."),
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
 * @param {boolean} [scrolls] it may be wider than the window, so the keyboard must be able to reach it
 */
export function table(columns, rows, scrolls = false) {
  const classes = (/** @type {number} */ i) => (columns[i][1] ? "." + columns[i][1] : "");
  return h("div.scroll", { tabindex: scrolls && 0 }, h("table", null,
    h("thead", null, h("tr", null, columns.map(([title], i) => h("th" + classes(i), { scope: "col" }, title)))),
    h("tbody", null, rows.map((row) => h(row.selected ? "tr.selected" : "tr", null, row.cells.map((cell, i) => h("td" + classes(i), null, cell)))))));
}

/** A link that looks like a button. Without a target, it is disabled. @param {string} text @param {string | false} to @param {string} [key] */
export const button = (text, to, key) => h("a.button", { href: to, "aria-disabled": !to && "true", tabindex: !to && -1, "data-key": to && key }, text);

/** @param {[string, Child][]} pairs */
export const facts = (pairs) => h("dl.facts", null, pairs.map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, value))));

/**
 * Returns a row that opens. The URL says which one is open.
 * @param {string} id
 * @param {import("./dom.js").Child} title
 * @param {string} cause
 * @param {() => import("./dom.js").Child} more
 */
export function entry(id, title, cause, more) {
  const open = param("open") === id;
  return h(open ? "li.selected" : "li", null,
    h("a.summary", { href: here({ open: open ? null : id }), "data-row": true, "aria-expanded": String(open), "data-key": open && "Escape" }, title, !open && h("span.cause", null, visible(cause))),
    open && h("div.body", null, h("pre.data", null, visible(cause)), more()));
}
