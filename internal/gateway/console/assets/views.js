// The page Views: one section for each database and each sink file, and one for the services of the log.

import { h, update } from "./dom.js";
import { visible } from "./format.js";
import { letters } from "./letters.js";
import { poll } from "./net.js";
import { advice, command, empty, failed, loading } from "./parts.js";
import { reactions } from "./reactions.js";
import { openReports } from "./reports.js";
import { services } from "./services.js";
import { observe, view } from "./view.js";

/** @typedef {{kind: "database" | "sink", title: string}} Source */
/**
 * @typedef {object} State
 * @property {number} at_ms
 * @property {string} database
 * @property {import("./view.js").View[] | null} views
 * @property {import("./parts.js").Advice[] | null} advice
 * @property {import("./letters.js").Letter[] | null} letters
 * @property {import("./reactions.js").Reaction[] | null} reactions
 * @property {import("./parts.js").Advice[] | null} reaction_advice
 * @property {string[] | null} reports
 */

/** @type {import("./main.js").Page} */
export function openViews(page, _about, signal) {
  const [root, declared] = [h("div.stack"), h("div.stack")];
  page.append(root, h("section.source.services", null, declared));
  poll("console/views/services", 2000, signal, (answer, failure) => update(declared, failure ? failed(failure) : services(answer)));

  /** @type {(() => void)[]} */
  let draws = [];
  let shown = "";
  let asking = new AbortController();
  update(root, h("section.card", null, loading()));
  poll("console/views", 2000, signal, (/** @type {Source[]} */ sources, failure) => {
    if (failure) return shown ? undefined : update(root, failed(failure)); // otherwise each source says so
    if (shown === JSON.stringify(sources)) return;
    shown = JSON.stringify(sources); // a folder of sinks may change
    asking.abort();
    asking = new AbortController();
    const mine = AbortSignal.any([signal, asking.signal]);
    update(root, sources.length === 0 && h("section.card", null, empty("No databases or sink files",
      h("p", null, "Name them when you start waltz gateway or waltz dev. Then this page shows their lag, versions, dead letters and reports."),
      command("--db sqlite:///var/tmp/seats.db --sink customers.yaml"))));
    draws = sources.map((source, i) => openSource(root.appendChild(h("section.source")), source, i, mine));
  });
  return () => draws.forEach((draw) => draw());
}

/** Each source is asked by itself, so that a slow database holds up no other. @param {HTMLElement} root @param {Source} source @param {number} index @param {AbortSignal} signal */
function openSource(root, source, index, signal) {
  const [main, reports] = [h("div.stack"), h("section.card.reports", { hidden: true })];
  root.append(main, reports);
  const showReports = openReports(reports, index, `${index + 1}. ${source.title}`, signal);
  /** @type {State | null} */ let state = null;
  /** @type {import("./net.js").Failure | null} */ let failure = null;
  const draw = () => {
    update(main,
      h("header", null, h("span.sort", null, source.kind), h("h2", null, visible(source.title)), source.kind === "sink" && state && h("span.count", null, visible(state.database))),
      failure && failed(failure, !!state),
      state ? content(state, index) : !failure && h("div.card", null, loading()));
    main.classList.toggle("stale", !!failure);
    showReports(state?.reports ?? []);
  };
  draw();
  poll(`console/views/${index}`, 2000, signal, (answer, f) => {
    [state, failure] = [answer ?? state, f];
    if (answer) observe(index, answer.at_ms, answer.views ?? []);
    draw();
  });
  return draw;
}

/** @param {State} state @param {number} index */
function content(state, index) {
  return [
    state.advice?.map(advice),
    state.views?.map((v) => view(index, v)),
    !state.views && !state.advice && h("div.card", null, empty("No other views", h("p", null, "The sinks of this database are shown with their files."))),
    state.reaction_advice?.map(advice),
    state.reactions && reactions(index, state.reactions),
    state.letters && letters(index, state.letters, state.views ?? []),
  ];
}
