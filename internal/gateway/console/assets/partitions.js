// The partitions on the overview, and the replicas of one of them.

import { h } from "./dom.js";
import { counted, number } from "./format.js";
import { advice, badge, button, card, loading, table } from "./parts.js";
import { here, url, whole } from "./route.js";

/** @typedef {{health: string, server?: string, mark: number | null, storages?: string[], troubled?: string[]}} Partition */
/** @typedef {{storage: string, role: string, known: boolean, last: number, lag: number, problem?: string}} Replica */

const pageSize = 12;

/** @type {Record<string, import("./parts.js").Level>} */
const levels = { ok: "ok", changing: "note", degraded: "warn", unavailable: "bad", unknown: "plain" };

/** @param {Partition[]} all @param {Replica[] | null} replicas of the chosen one @param {string} sight */
export function partitions(all, replicas, sight) {
  const cluster = sight === "cluster";
  const chosen = cluster && all[whole("partition") ?? -1] ? whole("partition") : null;
  const first = Math.floor(Math.min(whole("from") ?? chosen ?? 0, all.length - 1) / pageSize) * pageSize;
  const target = (/** @type {number} */ p) => (cluster ? here({ partition: p, from: null }) : url("log", { partition: p }));
  const most = all.reduce((n, p) => Math.max(n, (p.mark ?? -1) + 1), 1);
  const share = (/** @type {Partition} */ p) => h("progress", { max: most, value: (p.mark ?? -1) + 1, "aria-hidden": "true" });
  const rows = all.slice(first, first + pageSize).map((p, i) => ({
    selected: first + i === chosen,
    cells: [
      h("a", { href: target(first + i), "data-row": true }, first + i),
      badge(levels[p.health] ?? "plain", p.health),
      p.mark == null ? "–" : h("a", { href: url("log", { partition: first + i }), title: "Show them" }, number(p.mark + 1)),
      ...(cluster ? [p.server || "–", (p.storages ?? []).map((s) => h(p.troubled?.includes(s) ? "span.chip.bad" : "span.chip", null, s))] : [sight === "postgres" ? p.server || "–" : share(p)]),
    ],
  }));
  /** @type {[string, string?][]} */
  const columns = [["Partition", "narrow"], ["Health"], ["Transactions", "number"]];
  if (cluster) columns.push(["Server", "optional.apart"], ["Replicas", "optional"]);
  else if (sight === "postgres") columns.push(["Server", "optional.apart"]);
  else columns.push(["Relative length", "optional.share"]);
  const long = all.length > pageSize;
  return card("Partitions", summary(all),
    h("div.cells", { hidden: !long, "aria-hidden": "true" }, long && all.map((p, i) =>
      h(`a.${levels[p.health]}.${i === chosen ? "chosen" : ""}`, { href: target(i), title: `Partition ${i}: ${p.health}`, tabindex: -1 }))),
    table(columns, rows),
    h("footer", { hidden: !long },
      h("span", null, `${first} to ${first + rows.length - 1} of ${number(all.length)}`),
      button("Previous", first > 0 && here({ from: first - pageSize }), "["),
      button("Next", first + pageSize < all.length && here({ from: first + pageSize }), "]")),
    chosen != null && replicasOf(chosen, replicas));
}

/** @param {Partition[]} all */
function summary(all) {
  return h("span.badges", null, Object.entries(levels).map(([health, level]) => {
    const n = all.filter((p) => p.health === health).length;
    return n > 0 && badge(level, `${number(n)} ${health}`);
  }));
}

/** @param {number} partition @param {Replica[] | null} replicas */
function replicasOf(partition, replicas) {
  const cells = (/** @type {Replica} */ r) => [
    h("b", null, r.storage), r.problem ? badge("bad", "problem") : badge("ok", "ok"), r.role === "newcomer" ? "learner" : r.role,
    r.known ? number(r.last + 1) : "–", r.known ? number(r.lag) : "–",
  ];
  return h("div.replicas", null,
    h("header", null, h("h3", null, `Partition ${partition}`), replicas && h("span.count", null, counted(replicas.length, "replica")), button("Close", here({ partition: null, from: whole("from") ?? (partition >= pageSize ? partition : null) }), "Escape")),
    replicas
      ? table([["Storage node"], ["Health"], ["Role", "optional"], ["Transactions", "number.optional"], ["Lag", "number"]], replicas.map((r) => ({ cells: cells(r) })))
      : loading(),
    replicas?.some((r) => r.problem) && h("div.advices", null, replicas.map((r) => r.problem && advice({ level: "bad", about: "storage " + r.storage, text: r.problem }))));
}
