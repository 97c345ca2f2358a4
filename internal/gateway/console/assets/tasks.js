// The tasks that reactions of services have set aside.

import { h } from "./dom.js";
import { counted, time, visible } from "./format.js";
import { badge, card, command, entry } from "./parts.js";
import { transactionURL } from "./route.js";

/**
 * @typedef {object} Task
 * @property {string} service
 * @property {number} version
 * @property {string} reaction
 * @property {number} partition
 * @property {number} id
 * @property {string} cause
 * @property {number} attempts
 * @property {string} [failed_at]
 * @property {string} retry
 * @property {string} retry_all
 * @property {string} discard
 */

/** @param {number} source @param {Task[]} all */
export function tasks(source, all) {
  return card("Reactions that are set aside", h("span.count", null, all.length),
    h("ul.entries.tasks", null, all.map((t) => entry(
      [source, t.service, t.version, t.reaction, t.partition, t.id].join("."),
      [badge("warn", "set aside"), h("b", null, `${visible(t.service)} v${t.version}`), h("span.position", null, `${t.partition} / ${t.id}`), h("span.chip", null, visible(t.reaction))],
      t.cause || "This database does not know the error. A retry shows it again.",
      () => [
        h("p.hint", null, t.failed_at && `${counted(t.attempts, "attempt")} · ${time(t.failed_at).slice(0, 19)} UTC · `, h("a", { href: transactionURL(t.partition, t.id) }, "Show its cause in the log")),
        h("p", null, "When the trouble is over, retry it:"), command(t.retry),
        all.some((other) => other !== t && other.retry_all === t.retry_all) && [h("p", null, "Or retry all tasks of this reaction:"), command(t.retry_all)],
        h("p", null, "Or give it up for good:"), command(t.discard),
      ]))));
}
