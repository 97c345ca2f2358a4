// Finds one page of transactions. The gateway looks at a bounded stretch in each call, so a search is many calls.

import { voidedBy, voidKind } from "./data.js";
import { get } from "./net.js";
import { url } from "./route.js";

/** @typedef {import("./data.js").Transaction} Transaction */
/**
 * @typedef {object} Query
 * @property {number | "all"} partition
 * @property {number[]} readable the partitions that "all" stands for
 * @property {{kind: string, key: string, lock: string}} filter
 * @property {boolean} own also Waltz's own kinds, such as the claims of reactions
 * @property {number | null} from with it, the search goes upwards from there
 * @property {number | null} to otherwise it goes downwards from here, or from the end
 */

export const pageSize = 50;

export class Search {
  /** @type {Transaction[]} newest first */ found = [];
  /** The high-water mark of the partition. */ end = -1;
  /** The first transaction that the partition has. */ first = 0;
  /** The stretch of the partition whose matches are in found. */ low = Infinity;
  high = -1;
  scanned = 0;
  /** Transactions that need no look, because their partition has given a whole page. */ spared = 0;
  total = 0;
  /** @type {number[] | null} the partitions that are left */ #partitions = null;
  /** @type {string | null} the next call in the first of them */ #next = null;
  #foundThere = 0;

  /** @param {Query} query */
  constructor(query) {
    this.query = query;
  }

  /** Who searches for a key or a lock wants every transaction that has it. */
  get #selection() {
    const { filter, own } = this.query;
    return { ...filter, internal: own || Object.values(filter).some(Boolean) ? null : "hide" };
  }

  get done() {
    return this.#partitions?.length === 0;
  }

  /**
   * Searches until the page is full or the log ends. After signal has stopped it, it can be called again.
   * @param {AbortSignal} signal
   * @param {() => void} progress
   */
  async run(signal, progress) {
    const { partition, from, to } = this.query;
    const left = (this.#partitions ??= partition === "all" ? await this.#listPartitions(signal) : [partition]);
    while (left.length) {
      const range = from == null ? { order: "desc", to } : { from: from || null }; // 0 means the oldest
      const page = await get(this.#next ?? path(left[0], { ...this.#selection, ...range, limit: pageSize }), signal);
      this.#take(page);
      this.#next = this.#foundThere < pageSize ? nextOf(page) : null;
      if (!this.#next) {
        left.shift();
        this.spared += page.remaining;
        this.#foundThere = 0;
      }
      progress();
    }
  }

  /** Adds what was committed after the search. If that is more than a page, only the newest are read. @param {AbortSignal} signal */
  async catchUp(signal) {
    /** @type {Transaction[]} */
    const fresh = [];
    let end = null;
    /** @type {string | null} */
    let next = path(Number(this.query.partition), { ...this.#selection, order: "desc", from: this.end + 1, limit: pageSize });
    while (next && fresh.length < pageSize) {
      const page = await get(next, signal);
      end ??= page.high_water_mark;
      fresh.push(...placed(page));
      next = nextOf(page);
    }
    if (end > this.end && this.found.length > 0 && fresh.length < pageSize) await this.#markVoids(end, signal);
    this.end = this.high = Math.max(this.end, end);
    this.low = Math.min(this.low, this.end + 1);
    this.found = [...fresh, ...this.found].slice(0, pageSize);
    if (this.found.length === pageSize) this.low = this.found[pageSize - 1].transaction_id;
  }

  /** Reads those of found again that have become void since the search. @param {number} end @param {AbortSignal} signal */
  async #markVoids(end, signal) {
    const partition = Number(this.query.partition);
    for (let next = /** @type {string | null} */ (path(partition, { kind: voidKind, from: this.end + 1, to: end })); next; ) {
      const page = await get(next, signal);
      const ids = placed(page).map(voidedBy);
      for (const t of this.found.filter((t) => ids.includes(t.transaction_id))) {
        t.void = (await get(`v1/partitions/${partition}/transactions/${t.transaction_id}?data=none`, signal)).void;
      }
      next = nextOf(page);
    }
  }

  /** @param {AbortSignal} signal @returns {Promise<number[]>} */
  async #listPartitions(signal) {
    /** @type {(number | null)[]} */
    const marks = (await get("v1/partitions", signal)).high_water_marks;
    this.total = this.query.readable.reduce((sum, p) => sum + (marks[p] ?? -1) + 1, 0);
    return [...this.query.readable];
  }

  /** @param {any} page */
  #take(page) {
    const all = this.query.partition === "all";
    const upwards = this.query.from != null;
    if (!this.#next) this.end = page.high_water_mark;
    this.first = page.first ?? 0;
    if (page.scanned) {
      this.scanned += page.scanned.to - page.scanned.from + 1;
      this.low = Math.min(this.low, page.scanned.from);
      this.high = Math.max(this.high, page.scanned.to);
    }
    if (!all) this.total = this.scanned + page.remaining;
    this.#foundThere += page.transactions.length;
    const found = [...this.found, ...placed(page)].sort((a, b) => (all && Date.parse(b.time) - Date.parse(a.time)) || b.transaction_id - a.transaction_id);
    this.found = upwards ? found.slice(-pageSize) : found.slice(0, pageSize);
    if (found.length <= pageSize) return;
    if (upwards) this.high = this.found[0].transaction_id;
    else this.low = this.found[pageSize - 1].transaction_id;
  }
}

/** @param {number} partition @param {import("./route.js").Changes} params */
export const path = (partition, params) => url(`v1/partitions/${partition}/transactions`, { data: "text", ...params });

/** Returns the path of the following page, without the prefix of a proxy. @param {any} page @returns {string | null} */
const nextOf = (page) => page.next?.replace(/^[^?]*\/(?=v1\/partitions\/)/, "") ?? null;

/** @param {any} page @returns {Transaction[]} */
const placed = (page) => page.transactions.map((/** @type {Transaction} */ t) => ({ ...t, partition: page.partition }));
