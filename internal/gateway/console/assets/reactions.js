// The reactions of a database's services, one row each.

import { h } from "./dom.js";
import { number, time, visible } from "./format.js";
import { advice, badge, button, command, entry, judged, table } from "./parts.js";
import { here, param, transactionURL } from "./route.js";

/** @typedef {{partition: number, id: number, error: string, failed_at?: string, retry: string, discard: string}} Task */
/**
 * @typedef {object} Reaction
 * @property {string} service
 * @property {string} name
 * @property {number | null} open
 * @property {boolean} more
 * @property {number} failing
 * @property {number} dead
 * @property {number} unattended
 * @property {boolean} [awaits_release]
 * @property {boolean} dropped
 * @property {Task | null} last
 * @property {Task[] | null} tasks
 * @property {import("./parts.js").Advice[] | null} advice
 */

/** @param {number} source @param {Reaction[]} all */
export function reactions(source, all) {
  const idOf = (/** @type {Reaction} */ r) => [source, r.service, r.name].join(".");
  const chosen = all.find((r) => idOf(r) === param("reaction"));
  const count = (/** @type {string} */ text, /** @type {string} */ unit, tone = "") => [h(tone ? `b.${tone}` : "span", null, text), h("span.unit", null, " " + unit)];
  const rows = all.map((r) => ({
    selected: r === chosen,
    cells: [
      h("a", { href: here({ reaction: r === chosen ? null : idOf(r), open: null }), "data-row": true }, visible(`${r.service} / ${r.name}`)),
      judged(r.advice, troubleOf(r), badge("ok", "ok")),
      count(r.open == null ? "–" : number(r.open) + (r.more ? "+" : ""), "open"),
      count(number(r.failing), "failing", r.failing ? "worry" : ""),
      count(number(r.dead), "dead", r.dead ? "alarm" : ""),
      visible(r.last?.error ?? ""),
    ],
  }));
  return h("section.card.reactions", null,
    h("header", null, h("h2", null, "Reactions"), h("span.count", null, all.length)),
    table([["Reaction", "name"], ["State", "state"], ["Open", "number"], ["Failing", "number"], ["Dead", "number"], ["Last error", "error"]], rows),
    chosen && details(idOf(chosen), chosen));
}

/** @param {Reaction} r */
function troubleOf(r) {
  if (r.dropped) return "dropped";
  if (r.awaits_release) return "held";
  if (r.unattended) return "not running";
  if (r.dead) return "dead tasks";
  if (r.failing) return "failing";
  return r.open == null && "not checked";
}

/** @param {Task} t */
const cause = (t) => h("p.hint", null, t.failed_at && `${time(t.failed_at).slice(0, 19)} UTC · `, h("a", { href: transactionURL(t.partition, t.id) }, "Show its cause in the log"));

/** @param {string} id @param {Reaction} r */
function details(id, r) {
  const tasks = r.tasks ?? [];
  return h("div.reaction", null,
    h("header", null, h("h3", null, visible(`${r.service} / ${r.name}`)), button("Close", here({ reaction: null, open: null }), param("open") ? undefined : "Escape")),
    h("div.body", null,
      r.advice?.map(advice),
      r.last && r.failing > 0 && [h("p", null, "The last error:"), h("pre.data", null, visible(r.last.error)), cause(r.last)],
      !r.advice && !r.last && h("p.hint", null, "No task is failing."),
      tasks.length > 0 && h("p", null, r.dead > tasks.length ? `The first ${tasks.length} of ${number(r.dead)} dead tasks:` : "The dead tasks:")),
    tasks.length > 0 && h("ul.entries.tasks", null, tasks.map((t) => entry(
      [id, t.partition, t.id].join("."),
      h("span.position", null, `${t.partition} / ${t.id}`),
      t.error || "This database does not know the error. A retry shows it again.",
      () => [cause(t), h("p", null, "When the trouble is over, retry it:"), command(t.retry), h("p", null, "Or give it up for good:"), command(t.discard)]))));
}
