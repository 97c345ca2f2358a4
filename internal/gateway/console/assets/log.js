// The page Log: pages of transactions, searches, and following live.

import { preview } from "./data.js";
import { openDetail } from "./detail.js";
import { h, update } from "./dom.js";
import { counted, number, time, visible } from "./format.js";
import { logForm } from "./logform.js";
import { Failure, get, pause } from "./net.js";
import { badge, button, command, empty, failed, loading, table } from "./parts.js";
import { base, go, here, param, url, whole } from "./route.js";
import { pageSize, path, Search } from "./search.js";

/** @typedef {{search: Search, running: boolean, follow: boolean, failure: Failure | null, stop: () => void, resume: () => void}} State */

const followEveryMs = 500;

/** Whether asking again may help, as after a restart of log, gateway or proxy. @param {Failure} failure */
const passing = ({ status }) => status < 400 || status >= 500 || status === 408;

/** @param {import("./main.js").About} about @returns {import("./search.js").Query} */
function queryOfURL(about) {
  const readable = about.readable.length ? about.readable : [0]; // its refusal names the role
  const partition = param("partition") === "all" ? "all" : (whole("partition") ?? 0);
  const bounded = partition !== "all" && !param("follow");
  return { partition, readable, filter: { kind: param("kind"), key: param("key"), lock: param("lock") }, own: !!param("own"), from: bounded ? whole("from") : null, to: bounded ? whole("to") : null };
}

/** @type {import("./main.js").Page} */
export function openLog(root, about, signal) {
  const [form, fill] = logForm(about, signal);
  const [list, aside] = [h("section.card.transactions"), h("section.card.detail", { "aria-label": "Transaction" })];
  root.append(form, h("div.split", null, list, aside));
  const showDetail = openDetail(aside, signal);
  let working = new AbortController();
  let shown = "";
  /** @type {State} */
  let state;
  const draw = () => update(list, listOf(state, about));

  async function work() {
    working.abort();
    working = new AbortController();
    const mine = AbortSignal.any([signal, working.signal]);
    const { search, follow } = Object.assign(state, { running: true, failure: null });
    draw();
    do {
      try {
        if (param("at")) return go(await resolveTime(mine), true);
        if (search.done) await search.catchUp(mine);
        else await search.run(mine, draw);
        // Newer transactions may all be hidden or filtered out.
        if (search.query.from && !search.found.length) return go(here({ from: null }), true);
        state.failure = null;
      } catch (error) {
        if (mine.aborted) return;
        if (!(error instanceof Failure)) throw error;
        state.failure = error;
      }
      state.running = false;
      draw();
      if (!follow || (state.failure && !passing(state.failure))) return;
      await pause(state.failure ? 2000 : followEveryMs, mine).catch(() => {});
    } while (!mine.aborted);
  }

  function stop() {
    working.abort();
    state.running = false;
    draw();
  }

  let last = "";
  return () => {
    if (!param("partition") && about.readable[0] > 0) return go(here({ partition: about.readable[0] }), true);
    const query = queryOfURL(about);
    const follow = !!param("follow") && query.partition !== "all";
    const wanted = JSON.stringify([query, follow, param("at")]);
    // Opening a transaction keeps the list. Asking for the same again refreshes it.
    if (wanted !== shown || (last === location.search && !param("id"))) {
      shown = wanted;
      state = { search: new Search(query), running: true, follow, failure: null, stop, resume: work };
      fill();
      work();
    }
    last = location.search;
    draw();
    showDetail(query.partition === "all" ? whole("in") : query.partition, whole("id"), state.search.found);
  };
}

/** Returns the URL of the first transaction at the time in the present URL, or of the log's end. @param {AbortSignal} signal */
async function resolveTime(signal) {
  const page = await get(path(whole("partition") ?? 0, { since: param("at"), limit: 1, data: "none" }), signal);
  const id = page.transactions[0]?.transaction_id;
  return here({ at: null, from: null, to: id, id });
}

/** @param {State} state @param {import("./main.js").About} about */
function listOf(state, about) {
  const { search, running, follow, failure } = state;
  const { partition, filter, own, from, to } = search.query;
  const all = partition === "all";
  const filtered = Object.values(filter).some(Boolean);
  const move = (/** @type {import("./route.js").Changes} */ where) => here({ from: null, to: null, id: null, at: null, follow: null, ...where });
  const hasNewer = !all && !follow && search.high >= 0 && search.high < search.end;
  const hasOlder = !all && search.low > search.first && search.low < Infinity;
  const pager = (/** @type {boolean} */ keys) => h("nav.pager", { "aria-label": keys ? "Pages of the log" : "Pages of the log, below the list" },
    button("Newest", (from != null || to != null) && move({})),
    button("Newer", hasNewer && move({ from: search.high + 1 }), keys ? "[" : undefined),
    button("Older", hasOlder && move({ to: search.low - 1 }), keys ? "]" : undefined),
    button("Oldest", hasOlder && move({ from: 0 })));
  const following = !follow ? ["", "Follow"] : !failure ? [".on", "Following"] : passing(failure) ? [".off", "Retrying"] : [".off", "Stopped"];
  return [
    h("header", null,
      h("h2", null, all ? `All partitions${about.readable.length < about.partitions ? " that you may read" : ""}` : `Partition ${partition}`),
      h("span.count", null, !all && search.end >= 0 && counted(search.end + 1 - search.first, "transaction")),
      filtered && h("a.clear", { href: url("log", { partition: param("partition") }) }, "Clear filters"),
      !filtered && h("a.clear.own", { href: here({ own: own ? null : 1 }), title: "Kinds that begin with waltz., such as the claims of reactions" }, `${own ? "Hide" : "Show"} Waltz's own kinds`),
      !all && h("div.tools", null, h("a.button.follow" + following[0], { href: move({ follow: follow ? null : 1 }), "data-key": "f" }, following[1]), pager(true))),
    h("div", null, (filtered || all) && !failure && progress(state), failure && failed(failure, search.found.length > 0),
      failure && !follow && passing(failure) && h("div.progress", null, h("button.button", { type: "button", onclick: state.resume }, "Try again"))),
    h("div", null, search.found.length ? rows(search) : running ? loading() : search.done && nothing(search, filtered, about)),
    search.found.length > 15 && h("footer", null,
      all ? search.found.length === pageSize && h("span", null, `These are the newest ${pageSize}. Choose a partition to see older ones.`) : pager(false)),
  ];
}

/** @param {State} state */
function progress({ search, running, stop, resume }) {
  const matches = search.found.length === 1 ? "1 match" : `${search.found.length} matches`;
  if (search.done) return h("div.progress", { role: "status" }, `${matches} on this page. ${counted(search.scanned, "transaction")} searched.`);
  const total = Math.max(search.scanned, search.total - search.spared);
  return h("div.progress", null,
    h("span", null, `${running ? "Searching" : "Stopped"}: ${number(search.scanned)} of ${number(total)}, ${matches}`),
    h("progress", { max: Math.max(1, total), value: search.scanned, "aria-label": "Progress of the search" }),
    h("button.button", { type: "button", onclick: running ? stop : resume, "data-key": running && "Escape" }, running ? "Stop" : "Go on"));
}

/** @param {Search} search */
function rows({ found, query }) {
  const all = query.partition === "all";
  const keys = found.some((t) => t.key);
  /** @type {[string, string?][]} */
  const columns = [[all ? "Partition / ID" : "ID", all ? "id.long" : "id"], ["Time (UTC)", "time"], ["Kind", "kind"], ["Data", "preview"]];
  if (keys) columns.splice(3, 0, ["Key", "key"]);
  return table(columns, found.map((t) => ({
    selected: t.transaction_id === whole("id") && (!all || t.partition === whole("in")),
    cells: [
      h("a", { href: here({ id: t.transaction_id, in: all ? t.partition : null }), "data-row": true }, all && `${t.partition} / `, t.transaction_id),
      [h("span.day", null, time(t.time).slice(0, 11)), time(t.time).slice(11)],
      h("span.chip", null, visible(t.kind ?? `header ${t.header}`)),
      ...(keys ? [visible(t.key ?? "")] : []),
      t.void ? [badge("bad", "void"), visible(t.void.reason), h("s", null, preview(t))] : preview(t),
    ],
  })));
}

/** @param {Search} search @param {boolean} filtered @param {import("./main.js").About} about */
function nothing({ query, end }, filtered, about) {
  if (filtered) {
    return empty("No transaction matches",
      h("p", null, "Keys and locks must match exactly. The log remembers locks that were taken for write or append."),
      query.filter.lock && h("p", null, "The program chooses the names of its locks. If you don't know them, open a transaction, and click one of its locks."),
      query.partition !== "all" && about.readable.length > 1 && button("Search all partitions", url("log", { partition: "all", ...query.filter })));
  }
  if (end >= 0) return empty("Nothing here yet", h("p", null, `The last transaction is ${end}.`, !query.own && " Waltz's own kinds are hidden."));
  if (location.protocol !== "http:") return empty("No transactions yet"); // the command would need credentials
  const address = `${location.origin}${base}v1/partitions/${query.partition === "all" ? 0 : query.partition}/transactions`;
  return empty("No transactions yet", h("p", null, "To append the first one, which stays for ever:"),
    command(`curl -H 'Content-Type: application/json' '${address}' -d '{"kind":"greeted","data":{"to":"world"}}'`));
}
