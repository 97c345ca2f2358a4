// The page Overview: is all well, and if not, what to type.

import { h, update } from "./dom.js";
import { bytes, number } from "./format.js";
import { poll } from "./net.js";
import { partitions } from "./partitions.js";
import { badge, card, table } from "./parts.js";
import { url, whole } from "./route.js";
import { Traffic } from "./traffic.js";
import { verdict } from "./verdict.js";

/** @typedef {{name: string, address: string, release?: string, partitions: number, problem?: string, unable?: string, policy_broken?: boolean, leaving?: boolean, stopped?: boolean}} Server */
/** @typedef {{name: string, address: string, group: string, state: string, replicas: number, problem?: string, policy_broken?: boolean, disk?: {size_bytes: number, free_bytes: number, reserve_bytes: number, low: boolean}}} Storage */
/**
 * @typedef {object} Overview
 * @property {import("./verdict.js").Verdict} verdict
 * @property {"cluster" | "embedded" | "postgres" | "marks" | ""} sight
 * @property {string} health
 * @property {Server[] | null} servers
 * @property {Storage[] | null} storages
 * @property {import("./partitions.js").Partition[] | null} partitions null while the state of the log is not known
 * @property {import("./partitions.js").Replica[] | null} replicas
 */

const traffic = new Traffic(); // it outlives the page, so the charts go on after a visit to another

/** @type {import("./main.js").Page} */
export function openOverview(root, _about, signal) {
  const [top, charts, rest] = [h("div.stack"), h("div.charts"), h("div.stack")];
  root.append(top, charts, rest);
  update(charts, traffic.show());
  poll("console/traffic", 1000, signal, (sample, failure) => {
    if (sample) traffic.add(sample);
    update(charts, traffic.show(failure ? (failure.status === 403 ? "Needs the role admin" : "No answer") : undefined));
  });

  /** @type {Overview | null} */ let latest = null;
  /** @type {Overview | null} the last answer that had the state of the log */ let state = null;
  /** @type {import("./net.js").Failure | null} */ let failure = null;
  let asking = new AbortController();
  const draw = () => {
    update(top, verdict(latest, failure));
    update(rest, state?.partitions && [processes(state), partitions(state.partitions, state.replicas, state.sight)]);
    rest.classList.toggle("stale", !!failure || state !== latest);
  };
  return () => {
    asking.abort();
    asking = new AbortController();
    if (state) state.replicas = null;
    draw();
    rest.querySelector(".replicas")?.scrollIntoView({ block: "nearest" });
    poll(url("console/overview", { partition: whole("partition") }), 2000, AbortSignal.any([signal, asking.signal]), (answer, f) => {
      [latest, failure] = [answer ?? latest, f];
      if (latest?.partitions) state = latest;
      draw();
    });
  };
}

/** @param {Overview} o */
function processes(o) {
  if (o.sight === "postgres") return servers(o.servers ?? []);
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
    if (s.policy_broken) return badge("warn", "policy broken");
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
    if (s.policy_broken) return badge("warn", "policy broken");
    return s.state === "draining" ? badge("note", "draining") : badge("ok", "ok");
  };
  const room = (/** @type {Storage} */ { disk }) => (disk ? bytes(Math.max(0, disk.free_bytes - disk.reserve_bytes)) : "–");
  return card("Storage nodes", h("span.count", null, all.length), table(
    [["Name"], ["Health"], ["Replicas", "number.optional"], ["Room", "number"]],
    all.map((s) => ({ cells: [named(s, s.group === s.name ? "" : s.group), state(s), number(s.replicas), room(s)] }))));
}
