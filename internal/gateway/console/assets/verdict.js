// The verdict: the top of the page Overview, and the number beside Views on every page.

import { h, update } from "./dom.js";
import { counted, number, sentence, visible } from "./format.js";
import { poll } from "./net.js";
import { advice, badge, explained, failed, levels, loading, problems } from "./parts.js";
import { here, param } from "./route.js";

/** @typedef {import("./parts.js").Level} Level */
/** @typedef {import("./net.js").Failure} Failure */
/** @typedef {{name: string, level: Level, summary: string, needs?: string[], findings: import("./parts.js").Advice[]}} Part */
/** @typedef {{well: boolean, level: Level, title: string, parts: Part[], findings: Part["findings"] | null, risks: Part["findings"]}} Verdict */

const findingsMax = 12;
const onViews = ["views", "reactions"]; // the parts that the page Views shows

/** The titles and texts for a log that is not simply ok. @type {Record<string, [string, string]>} */
const logs = {
  degraded: ["Degraded", "The log works, but something is wrong."],
  unavailable: ["Unavailable", "Nothing can be appended to some partitions."],
};

/** @param {{level: Level}} one */
const isProblem = ({ level }) => problems.includes(level);

/** Shows the number of problems of the page Views as long as the console is open. @param {HTMLElement} root */
export function watchAlerts(root) {
  /** @type {Verdict | null} */ let last = null;
  poll("console/verdict", 2000, new AbortController().signal, (answer, failure) => {
    last = answer ?? last;
    const all = (last?.parts ?? []).filter((p) => onViews.includes(p.name)).flatMap((p) => p.findings).filter(isProblem);
    const level = problems.find((l) => all.some((f) => f.level === l));
    update(root, level && h(`span.alerts.${failure ? "plain" : level}`, null, all.length, h("span.unseen", null, all.length === 1 ? " problem" : " problems")));
  });
}

/** @param {import("./overview.js").Overview | null} log @param {Failure | null} failure */
export function verdict(log, failure) {
  if (!log) return failure ? failed(failure) : h("section.card", null, loading());
  const last = log.verdict;
  const [title, text] = failure ? ["Not known", "There is no new answer."] : headline(last, log);
  const level = failure ? "unknown" : last.level;
  const findings = (last.findings ?? []).filter((f) => !f.caused_by);
  const consequences = (/** @type {import("./parts.js").Advice} */ cause) => (last.findings ?? []).filter((f) => f.caused_by === cause.text);
  return [
    h("div", { hidden: !failure }, failure && failed(failure, true)),
    h(`section.card.verdict.${level}`, null,
      h("div.headline", null,
        h("span.sign", { "aria-hidden": "true" }, levels[level][0]),
        h("div", { role: "status" }, h("h2", null, title), h("p", null, text)),
        total(log)),
      h("dl.parts", null, last.parts.map((p) => part(p, !!failure))),
      findings.length > 0 && h("div.advices", null,
        findings.slice(0, findingsMax).map(withoutRepeat).map((f) => explained(f, consequences(f))),
        findings.length > findingsMax && h("p.hint", null, `${counted(findings.length - findingsMax, "more finding")}: see the page Views, or run waltz status.`)),
      last.risks.length > 0 && risks(last.risks)),
  ];
}

/** @param {Part["findings"]} all */
function risks(all) {
  const open = !!param("risks");
  return h("div.advices.risks", null,
    h("p.hint", null, h("a", { href: here({ risks: open ? null : 1 }), "aria-expanded": String(open) }, `${counted(all.length, "risk")} for production`)),
    open && all.map((f) => advice({ ...f, level: "note" })));
}

/** Drops a command that an earlier finding shows, unless the text leads up to it. @param {import("./parts.js").Advice} f @param {number} i @param {import("./parts.js").Advice[]} all */
const withoutRepeat = (f, i, all) => (f.text.endsWith(":") || all.findIndex((other) => other.command === f.command) === i ? f : { ...f, command: undefined });

/** @param {Verdict} v @param {import("./overview.js").Overview} log @returns {[string, string]} */
function headline(v, log) {
  const names = (/** @type {(p: Part) => boolean} */ keep) => new Intl.ListFormat("en").format(v.parts.filter(keep).map((p) => p.name));
  if (v.well) {
    const spare = log.sight === "cluster" && log.health === "ok" ? " Any one server or storage node may stop now." : "";
    return [v.title, `Checked: ${names((p) => p.level === "ok")}.${spare}`];
  }
  const ofLog = v.parts[0].level === v.level && logs[log.health];
  return ofLog || [v.title, `Look at: ${names(isProblem)}.`];
}

/** @param {Part} p @param {boolean} stale */
function part(p, stale) {
  const [, word] = levels[p.level];
  const name = onViews.includes(p.name) && p.level !== "absent" ? h("a", { href: "views" }, sentence(p.name)) : sentence(p.name);
  const summary = p.needs ? `Needs ${p.needs.join(" or ")}` : visible(p.summary).replace(/^none:? /, "").replace(/^[a-z]+:? /, sentence).replace(/(\d) (open|failing|dead)/g, "$1\u00a0$2");
  return h("div", { "data-part": p.name }, h("dt", null, name, badge(stale ? "plain" : p.level, p.needs ? "not given" : word)), h("dd", null, summary));
}

/** @param {import("./overview.js").Overview} log */
function total({ partitions }) {
  if (!partitions) return null;
  const known = partitions.filter((p) => p.mark != null);
  const sum = known.reduce((n, p) => n + (p.mark ?? 0) + 1, 0);
  return known.length > 0 && h("p.total", null, h("b", null, known.length < partitions.length && "≥ ", number(sum)), sum === 1 ? " transaction" : " transactions");
}
