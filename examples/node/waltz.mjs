// @ts-check
// Decides on the rows of a sink, and appends to partition 0. Nothing here is about seats.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {{signal: AbortSignal, token: string}} Caller */
/** @typedef {(report: string, filter: Record<string, string>) => Promise<any[]>} Read */
/** @typedef {{name: string, text: string} | {name: string, number: number}} Lock */
/** @typedef {{kind: string, data: unknown, write: Lock[], read?: Lock[]}} Transaction */
/** @typedef {{transaction_id: number}} Position */

export const gateway = process.env.WALTZ_URL ?? "http://127.0.0.1:7180";

/**
 * Sends the same bytes until the gateway gives a result, or undefined for a conflict.
 * @param {Caller} caller @param {string} path @param {object} [body] @returns {Promise<any>}
 */
export async function call({ signal, token }, path, body) {
  const headers = { "Content-Type": "application/json", ...(token && { Authorization: `Bearer ${token}` }) };
  const request = { method: body ? "POST" : "GET", body: JSON.stringify(body), headers, signal };
  for (let pause = 20; ; pause = Math.min(2 * pause, 1000)) {
    const { status, text } = await fetch(gateway + path, request)
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch((error) => ({ status: 0, text: String(error.cause ?? error.name) }));
    if (status === 200) return JSON.parse(text);
    if (status === 409 && ["lock-conflict", "stale"].includes(JSON.parse(text).code)) return undefined;
    if (status === 409 && body && JSON.parse(text).code === "diverged") return undefined; // its rows were lost in a failover
    // After 504 or no answer, an append may be committed. Its request ID lets it commit only once.
    const again = [0, 429, 502, 503, 504].includes(status) && (await sleep(pause, true, { signal }).catch(() => false));
    if (!again) throw new Error(`${path.split("?")[0]}: ${text}`);
  }
}

/**
 * Reads all pages of a report. The mark is that of the first page, which is the oldest. ends has mark and stamp of each page.
 * @param {Caller} caller @param {string} report @param {Record<string, string>} [query]
 * @returns {Promise<{rows: any[], marks: number[], state: string, ends: [number, string][]}>}
 */
export async function readReport(caller, report, query) {
  const page = await call(caller, `/v1/reports/${report}?${new URLSearchParams({ ...query, limit: "1000" })}`);
  const rest = page.cursor ? await readReport(caller, report, { ...query, cursor: page.cursor }) : { rows: [], ends: [] };
  return { ...page, rows: [...page.rows, ...rest.rows], ends: [[page.marks[0], page.stamps[0]], ...rest.ends] };
}

/**
 * Appends what decide returns, and calls it again if its rows were stale. It may return the position of an earlier append.
 * @param {Caller} caller @param {(read: Read) => Promise<Transaction | Position>} decide @returns {Promise<Position>}
 */
export async function transact(caller, decide) {
  for (;;) {
    const { high_water_mark: end, stamp: endStamp } = await call(caller, "/v1/partitions/0");
    /** @type {number[]} */
    const marks = [];
    /** @type {Map<string, number>} */
    const newest = new Map(); // the highest mark of each stamp
    const decision = await decide(async (report, filter) => {
      const page = await readReport(caller, report, { ...filter, after: `0:${end}`, for: "decision" });
      marks.push(page.marks[0]);
      for (const [mark, stamp] of page.ends) if (mark >= 0) newest.set(stamp, Math.max(mark, newest.get(stamp) ?? 0));
      return page.rows;
    });
    if ("transaction_id" in decision) return decision;
    if (newest.size > 1) continue; // a failover between two reads may have lost what the first one saw
    const [stamp = endStamp] = [...newest].map(([stamp, mark]) => `${mark}-${stamp}`);
    // The lowest mark: a higher one would hide what was committed between two reads.
    const high_water_mark = marks.length > 0 ? Math.min(...marks) : end;
    const position = await call(caller, "/v1/partitions/0/transactions", { ...decision, high_water_mark, stamp, request_id: randomUUID() });
    if (position) return { transaction_id: position.transaction_id };
  }
}
