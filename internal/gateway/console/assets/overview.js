// The page Overview: is all well, and if not, what to type.

import { h, update } from "./dom.js";
import { bytes, counted, number } from "./format.js";
import { poll } from "./net.js";
import { partitions } from "./partitions.js";
import { advice, badge, card, failed, loading, table } from "./parts.js";
import { url, whole } from "./route.js";
import { Traffic } from "./traffic.js";

/** @typedef {{name: string, address: string, release?: string, partitions: number, problem?: string, unable?: string, leaving?: boolean, stopped?: boolean}} Server */
/** @typedef {{name: string, address: string, group: string, state: string, replicas: number, problem?: string, disk?: {size_bytes: number, free_bytes: number, reserve_bytes: number, low: boolean}}} Storage */
/**
 * @typedef {object} Overview
 * @property {"cluster" | "embedded" | "marks"} sight
 * @property {string} health
 * @property {import("./parts.js").Advice[] | null} advice
 * @property {number} more_advice
 * @property {string} [command]
 * @property {Server[] | null} servers
 * @property {Storage[] | null} storages
 * @property {import("./partitions.js").Partition[]} partitions
 * @property {import("./partitions.js").Replica[] | null} replicas
 */

/** @type {Record<string, [level: string, sign: string, title: string, text: string]>} */
const verdicts = {
  ok: ["ok", "✓", "All is well", "Any one server or storage node may stop now."],
  embedded: ["ok", "✓", "All is well", "Server and storage node are one process, with one copy of the data."],
  unprotected: ["ok", "✓", "All is well, but unprotected", "There are too few servers or replicas to lose one."],
  changing: ["note", "…", "Replicas are moving", "Appends go on meanwhile."],
  degraded: ["warn", "!", "Degraded", "The log works, but something is wrong."],
  unavailable: ["bad", "!", "Unavailable", "Nothing can be appended to some partitions."],
  unknown: ["note", "i", "The log answers", "The gateway can't see its health."],
  stale: ["plain", "?", "Not known", "There is no new answer."],
};

const traffic = new Traffic(); // it outlives the page, so the charts go on after a visit to another

/** @type {import("./main.js").Page} */
export function openOverview(root, _about, signal) {
  const [top, charts, rest] = [h("div.stack"), h("div.charts"), h("div.stack")];
  root.append(top, charts, rest);
  update(charts, traffic.show());
  poll("/console/traffic", 1000, signal, (sample, failure) => {
    if (sample) traffic.add(sample);
    update(charts, traffic.show(failure ? (failure.status === 403 ? "Needs the role admin" : "No answer") : undefined));
  });

  /** @type {Overview | null} */ let state = null;
  /** @type {import("./net.js").Failure | null} */ let failure = null;
  let asking = new AbortController();
  const draw = () => {
    update(top, failure && failed(failure, !!state), state ? verdict(state, !!failure) : !failure && h("section.card", null, loading()));
    update(rest, state && [processes(state), partitions(state.partitions, state.replicas, state.sight)]);
  };
  return () => {
    asking.abort();
    asking = new AbortController();
    if (state) state.replicas = null;
    draw();
    rest.querySelector(".replicas")?.scrollIntoView({ block: "nearest" });
    poll(url("/console/overview", { partition: whole("partition") }), 2000, AbortSignal.any([signal, asking.signal]), (answer, f) => {
      [state, failure] = [answer ?? state, f];
      draw();
    });
  };
}

/** @param {Overview} o @param {boolean} stale */
function verdict(o, stale) {
  const health = stale ? "stale" : o.sight === "embedded" && o.health === "ok" ? "embedded" : o.health;
  const [level, sign, title, text] = verdicts[health] ?? verdicts.unknown;
  const known = o.partitions.filter((p) => p.mark != null);
  const total = known.reduce((sum, p) => sum + (p.mark ?? 0) + 1, 0);
  return h(`section.card.verdict.${level}`, null,
    h("div.headline", null,
      h("span.sign", { "aria-hidden": "true" }, sign),
      h("div", { role: "status" }, h("h2", null, title), h("p", null, text)),
      known.length > 0 && h("p.total", null, h("b", null, known.length < o.partitions.length && "≥ ", number(total)), total === 1 ? " transaction" : " transactions")),
    o.advice && h("div.advices", null,
      o.advice.map(advice),
      o.more_advice > 0 && advice({ level: "note", text: `${counted(o.more_advice, "more finding")} about partitions. ${o.command ? "To print all:" : "The log of the process has them."}`, command: o.command })));
}

/** @param {Overview} o */
function processes(o) {
  if (o.sight !== "cluster") return h("div", { hidden: true });
  return h("div.pair", null, servers(o.servers ?? []), storages(o.storages ?? []));
}

/** @param {{name: string, address: string}} p @param {string} [more] */
const named = (p, more) => [h("b", null, p.name), h("span.under", null, p.address, more && ` · ${more}`)];

/** @param {Server[]} all */
function servers(all) {
  const state = (/** @type {Server} */ s) => {
    if (s.stopped) return badge("bad", "stopped");
    if (s.problem || s.unable) return badge("bad", s.problem ? "no answer" : "problem");
    return s.leaving ? badge("note", "leaving") : badge("ok", "ok");
  };
  return card("Servers", h("span.count", null, all.length), table(
    [["Name"], ["Health"], ["Partitions", "number"], ["Release", "optional.release"]],
    all.map((s) => ({ cells: [named(s), state(s), number(s.partitions), s.release || "–"] }))));
}

/** @param {Storage[]} all */
function storages(all) {
  const state = (/** @type {Storage} */ s) => {
    if (s.problem) return badge("bad", s.disk ? "problem" : "no answer");
    if (s.disk?.low) return badge("warn", "low on room");
    return s.state === "draining" ? badge("note", "draining") : badge("ok", "ok");
  };
  const room = (/** @type {Storage} */ { disk }) => (disk ? bytes(Math.max(0, disk.free_bytes - disk.reserve_bytes)) : "–");
  return card("Storage nodes", h("span.count", null, all.length), table(
    [["Name"], ["Health"], ["Replicas", "number.optional"], ["Room", "number"]],
    all.map((s) => ({ cells: [named(s, s.group === s.name ? "" : s.group), state(s), number(s.replicas), room(s)] }))));
}
