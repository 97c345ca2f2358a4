// Shows the data of a transaction. JSON is indented token by token, so that every number keeps its digits.

import { h } from "./dom.js";
import { bytes, visible } from "./format.js";

/** @typedef {{record_id: number, time: string, reason: string, by: string}} Voiding */
/**
 * @typedef {object} Transaction
 * @property {number} partition
 * @property {number} transaction_id
 * @property {string} stamp
 * @property {string} time
 * @property {number} header
 * @property {string} [kind]
 * @property {string} [key]
 * @property {Voiding} [void]
 * @property {string[]} [lock_hashes]
 * @property {number} data_bytes
 * @property {string} [data_text]
 * @property {string} [data_base64]
 */

export const voidKind = "waltz.void";

/** Returns the ID that a void record names, or null for other transactions. @param {Transaction} t @returns {number | null} */
export function voidedBy(t) {
  const id = t.kind === voidKind && isJSON(t.data_text ?? "") ? JSON.parse(t.data_text ?? "")?.transaction_id : null;
  return Number.isInteger(id) ? id : null;
}

const shownMax = 100_000; // characters; more would make the page slow
const hexMax = 4096;
const previewMax = 240;
const tokens = /("(?:[^"\\]|\\.)*")(\s*:)?|[{[]\s*[}\]]|[{}[\],]|[^\s{}[\],"]+/g;

/** @param {Transaction} t */
export function preview(t) {
  if (t.data_bytes === 0) return h("span.faint", null, "no data");
  if (t.data_text == null) return h("span.faint", null, `binary, ${bytes(t.data_bytes)}`);
  return visible(t.data_text.slice(0, previewMax));
}

/** @param {Transaction} t */
export function data(t) {
  const text = t.data_text;
  if (t.data_bytes === 0) return h("p.hint", null, "It has no data.");
  const cut = text == null ? t.data_bytes > hexMax : text.length > shownMax;
  return [
    text == null ? h("pre.data.hex", { tabindex: 0 }, hex(t.data_base64 ?? "")) : h("pre.data", null, !cut && isJSON(text) ? indented(text) : visible(text.slice(0, shownMax))),
    cut && h("p.hint", null, "This is only the beginning. The button copies all of it."),
  ];
}

/** @param {string} text */
function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** @param {string} json */
function indented(json) {
  let depth = 0;
  const line = (/** @type {number} */ by) => "\n" + "  ".repeat(Math.min(40, (depth += by)));
  return [...json.matchAll(tokens)].map(([token, text, colon]) => {
    if (text) return [h(colon ? "span.name" : "span.text", null, visible(readable(text))), colon && ": "];
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return token + line(0);
    return /^[{[]/.test(token) ? token.replace(/\s/g, "") : h("span.value", null, token);
  });
}

/** Writes a JSON string without needless escapes, such as those of Go for < and >. @param {string} text */
const readable = (text) => JSON.stringify(JSON.parse(text));

/** @param {string} base64 */
function hex(base64) {
  const all = atob(base64.slice(0, 4 * Math.ceil(hexMax / 3))).slice(0, hexMax);
  return (all.match(/[^]{1,8}/g) ?? []).map((row, i) => {
    const digits = [...row].map((c) => c.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
    return `${(8 * i).toString(16).padStart(4, "0")}  ${digits.padEnd(23)}  ${row.replace(/[^ -~]/g, ".")}\n`;
  });
}
