// The first rows of a sink's tables and SQL views.

import { h, update } from "./dom.js";
import { visible } from "./format.js";
import { poll } from "./net.js";
import { command, empty, failed, loading, table } from "./parts.js";
import { here, param, url } from "./route.js";

/** @typedef {{columns: string[], rows: (string | null)[][] | null, more: boolean, export: string}} Report */

/**
 * Returns the function that shows the reports with some names in root.
 * @param {HTMLElement} root
 * @param {number} source
 * @param {string} title of the source
 * @param {AbortSignal} signal
 * @returns {(names: string[]) => void}
 */
export function openReports(root, source, title, signal) {
  const [tabs, content] = [h("header"), h("div")];
  root.append(tabs, content);
  const parameter = `report${source}`;
  let shown = "";
  let asking = new AbortController();
  return (names) => {
    const name = names.includes(param(parameter)) ? param(parameter) : (names[0] ?? "");
    root.hidden = !name;
    update(tabs, h("h2", null, "Reports"), h("nav.tabs", { "aria-label": `Reports of ${title}` },
      names.map((n) => h("a", { href: here({ [parameter]: n }), "aria-current": n === name && "true" }, visible(n)))));
    if (name === shown) return;
    shown = name;
    asking.abort();
    asking = new AbortController();
    if (!name) return;
    update(content, loading());
    const mine = asking;
    const began = performance.now();
    let first = true;
    poll(url(`console/views/${source}/rows`, { table: name }), 5000, AbortSignal.any([signal, mine.signal]), (report, failure) => {
      if (first && failure?.late) return;
      // Then the database is not asked again. A report that is empty or fails may only be waiting for its sink, unless it has timed out.
      const costly = first && performance.now() - began > (!failure && report.rows ? 1000 : 9000);
      first = false;
      if (costly) mine.abort();
      update(content, failure ? failed(failure) : rows(report, costly));
    });
  };
}

/** @param {Report} report @param {boolean} costly */
function rows({ columns, rows, more, export: all }, costly) {
  if (!rows) return empty("No rows yet");
  const numeric = (/** @type {number} */ i) => rows.every((row) => /^-?\d+(\.\d+)?$/.test(row[i] ?? "0"));
  return [
    table(columns.map((name, i) => [visible(name), numeric(i) ? "number" : ""]),
      rows.map((row) => ({ cells: row.map((cell) => (cell == null ? h("span.faint", null, "null") : visible(cell))) })), true),
    (more || costly) && h("div.body", null,
      costly && h("p.hint", null, "This report is slow to read, so it is not refreshed."),
      more && [h("p.hint", null, `These are the first ${rows.length} rows. To print all:`), command(all)]),
  ];
}
