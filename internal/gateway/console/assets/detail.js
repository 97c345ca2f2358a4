// One transaction, beside the list of the page Log.

import { data, voidedBy } from "./data.js";
import { h, update } from "./dom.js";
import { bytes, time, visible } from "./format.js";
import { get } from "./net.js";
import { button, copy, facts, failed, loading } from "./parts.js";
import { here, transactionURL, url } from "./route.js";

/** @typedef {import("./data.js").Transaction} Transaction */

const locksMax = 50;

/**
 * Returns the function that shows a transaction in root, or hides root.
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 * @returns {(partition: number | null, id: number | null, known: Transaction[]) => void}
 */
export function openDetail(root, signal) {
  let asking = new AbortController();
  return (partition, id, known) => {
    asking.abort();
    asking = new AbortController();
    root.hidden = partition == null || id == null;
    if (partition == null || id == null) return update(root);
    const show = (/** @type {import("./dom.js").Child} */ content) =>
      update(root, h("header", null, h("h2", null, `Transaction ${id}`), button("Close", here({ id: null, in: null }), "Escape")), content);
    const listed = known.find((t) => t.partition === partition && t.transaction_id === id);
    show(listed ? body(listed) : loading()); // the list has no locks
    const mine = AbortSignal.any([signal, asking.signal]);
    get(`v1/partitions/${partition}/transactions/${id}?data=text`, mine).then(
      (t) => show(body({ ...t, partition })),
      (failure) => mine.aborted || show([failed(failure), listed && body(listed)]),
    );
  };
}

/** @param {Transaction} t */
function body(t) {
  /** @param {"kind" | "key"} name @param {string | number} value @param {string} text */
  const filter = (name, value, text) => h("a", { href: url("log", { partition: t.partition, [name]: value }), title: `Show all with this ${name}` }, visible(text));
  const lock = (/** @type {string} */ hash) => h("a.chip", { href: url("log", { partition: t.partition, lock: hash }), title: "Show all with this lock" }, hash);
  const voided = voidedBy(t);
  return h("div.body", null,
    t.void && voidNotice(t.partition, t.void),
    facts([
      ["Partition", t.partition],
      ["Committed", t.time.replace("T", " ").replace("Z", " UTC")],
      ["Kind", filter("kind", t.kind ?? t.header, t.kind ?? `header ${t.header}`)],
      ["Key", t.key ? filter("key", t.key, t.key) : h("span.faint", null, "none")],
      ...(t.lock_hashes ? [/** @type {[string, HTMLElement]} */ (["Locks", h("span.locks", null, t.lock_hashes.slice(0, locksMax).map(lock))])] : []),
    ]),
    t.lock_hashes && h("p.hint", null, "The log keeps only the hashes of locks. Waltz adds some, such as one for the key.", t.lock_hashes.length > locksMax && ` These are the first ${locksMax}.`),
    voided != null && h("p.hint", null, h("a", { href: transactionURL(t.partition, voided) }, `Show transaction ${voided}, which it declares void`)),
    h("div.caption", null, h("h3", null, "Data"), h("span.count", null, bytes(t.data_bytes)), t.data_bytes > 0 && copy(t.data_text ?? t.data_base64 ?? "")),
    data(t));
}

/** @param {number} partition @param {import("./data.js").Voiding} v */
function voidNotice(partition, v) {
  return h("div.advice.bad", null,
    h("p", null, h("b", null, "Void: "), visible(v.reason)),
    h("p.hint", null, `It counts for no reader. ${visible(v.by)} has declared that at ${time(v.time).slice(0, 19)} UTC, in `,
      h("a", { href: url("log", { partition, to: v.record_id, id: v.record_id, own: 1 }) }, `transaction ${v.record_id}`), "."));
}
