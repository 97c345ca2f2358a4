// Writes numbers, times and texts for people.

const grouped = new Intl.NumberFormat("en-US");
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });
const rounded = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 2 });

/** @param {number} n */
export const number = (n) => grouped.format(n);

/** Returns 1.23K for 1234. @param {number} n */
export const short = (n) => (n < 100 ? rounded : compact).format(n);

/** Returns "1 row" or "2 rows". @param {number} n @param {string} thing */
export const counted = (n, thing) => `${number(n)} ${thing}${n === 1 ? "" : "s"}`;

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  const value = n / 1024 ** power;
  return `${value.toFixed(power && value < 10 ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${short(ms)} ms`;
  if (ms < 90e3) return `${short(ms / 1000)} s`;
  return ms < 90 * 60e3 ? `${Math.round(ms / 60e3)} min` : `${short(ms / 3600e3)} h`;
}

/** Returns a time in UTC, to the millisecond. @param {string | number} t */
export const time = (t) => new Date(t).toISOString().replace("T", " ").slice(0, 23);

/** Begins a text with a capital letter. @param {string} text */
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * Escapes the characters that can't be seen, or that reorder their neighbours.
 * @param {string} text
 */
export const visible = (text) =>
  text.replace(/[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/g, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
