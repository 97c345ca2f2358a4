// The filters of the page Log, and its field for a jump.

import { h, update } from "./dom.js";
import { get } from "./net.js";
import { go, here, param, transactionURL, url } from "./route.js";

/** Returns a time in RFC 3339, or a duration such as 15m as it is. A time without a zone is in UTC. @param {string} text */
function moment(text) {
  if (/^(\d+(\.\d+)?(ms|s|m|h))+$/.test(text)) return text;
  const today = new Date().toISOString().slice(0, 10);
  const parts = /^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d:\d\d)(:\d\d(?:\.\d+)?)?)? ?(Z|UTC|[+-]\d\d:\d\d)?$/i.exec(text);
  if (!parts || !(parts[1] || parts[2])) return null;
  const [, day = today, minute = "00:00", second = ":00", zone = "Z"] = parts;
  return `${day}T${minute}${second}${/^[+-]/.test(zone) ? zone : "Z"}`;
}

/**
 * Returns the element, and a function that fills it from the URL.
 * @param {import("./main.js").About} about
 * @param {AbortSignal} signal
 * @returns {[HTMLElement, () => void]}
 */
export function logForm(about, signal) {
  /** @param {string} name @param {import("./dom.js").Attributes} more */
  const input = (name, more) => /** @type {HTMLInputElement} */ (h("input", { name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...more }));
  /** @param {string} title @param {HTMLInputElement} field */
  const label = (title, field) => h(`label.${field.name}`, null, h("span", null, title), field);
  const fields = {
    partition: input("partition", { list: "partitions", placeholder: "0", pattern: "\\d+|all", title: `0 to ${about.partitions - 1}, or all` }),
    kind: input("kind", { list: "kinds", placeholder: "any", "data-key": "/" }),
    key: input("key", { placeholder: "any" }),
    lock: input("lock", { placeholder: "any", title: "NAME:ID as the program names the lock, or a hash from the details of a transaction" }),
  };
  const jump = input("jump", { placeholder: "4711, 14:30 or 15m", "data-key": "g", title: "An ID, PARTITION:ID, a time in UTC such as 2026-03-01 14:30, or how long ago" });
  jump.oninput = () => jump.setCustomValidity("");

  /** @param {Event} event */
  function filter(event) {
    event.preventDefault();
    for (const [name, field] of Object.entries(fields)) {
      if (field.value !== param(name)) field.value = field.value.trim(); // a link may have a key that ends in a space
    }
    fields.kind.value = fields.kind.value.replace(/^header (-?\d+)$/, "$1"); // as the list shows a kind without a name
    go(url("log", { ...Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, field.value])), own: param("own") }));
  }

  /** @param {Event} event */
  function leap(event) {
    event.preventDefault();
    const text = jump.value.trim();
    const [, partition, there] = /^(\d{1,9}) ?[:/] ?(\d{1,15})$/.exec(text) ?? [];
    const isTime = /^([01]\d|2[0-3]):[0-5]\d$/.test(text);
    if (partition && !isTime) return go(transactionURL(Number(partition), Number(there)));
    const id = /^#?\d[\d,]{0,18}$/.test(text) ? text.replace(/\D/g, "") : null;
    const at = id ? null : moment(text);
    if (param("partition") === "all") jump.setCustomValidity("Choose one partition first.");
    else if (!id && !at) jump.setCustomValidity("Type an ID, a partition and an ID such as 0:3 or 12/34, a time in UTC such as 2026-03-01 14:30, or how long ago, such as 15m.");
    if (jump.reportValidity()) go(here({ to: id, id, at, from: null, follow: null }));
  }

  const kinds = h("datalist", { id: "kinds" });
  get("v1/kinds", signal).then(
    (answer) => update(kinds, answer.kinds.map((/** @type {{kind: string}} */ k) => h("option", { value: k.kind }))),
    () => {}, // they are only suggestions
  );
  const choices = ["all", ...about.readable.slice(0, 32)];
  const element = h("div.card.forms", null,
    h("form.filters", { onsubmit: filter, role: "search" },
      label("Partition", fields.partition), label("Kind", fields.kind), label("Key", fields.key), label("Lock", fields.lock),
      h("button.button.primary", null, "Search")),
    h("form.leap", { onsubmit: leap }, label("Go to ID or time", jump), h("button.button", null, "Go")),
    kinds, h("datalist", { id: "partitions" }, choices.map((value) => h("option", { value }))));
  return [element, () => {
    for (const [name, field] of Object.entries(fields)) field.value = param(name);
    jump.setCustomValidity("");
  }];
}
