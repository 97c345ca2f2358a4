// Starts the console, and shows the page that the URL names.

import { h, update } from "./dom.js";
import { counted, visible } from "./format.js";
import { catchKeys } from "./keys.js";
import { openLog } from "./log.js";
import { poll } from "./net.js";
import { openOverview } from "./overview.js";
import { failed, loading } from "./parts.js";
import { base, catchLinks } from "./route.js";
import { watchAlerts } from "./verdict.js";
import { openViews } from "./views.js";

/** @typedef {{name: string, log_id: string, partitions: number, release: string, readable: number[]}} About */
/**
 * A page fills root until signal ends. It returns what is called at first, and whenever the URL's parameters change.
 * @typedef {(root: HTMLElement, about: About, signal: AbortSignal) => () => void} Page
 */

/** @type {Record<string, [string, Page]>} */
const pages = { "": ["Overview", openOverview], log: ["Log", openLog], views: ["Views", openViews] };

/** @param {string} id */
const byID = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {About} about */
function start(about) {
  const name = visible(about.name || "log");
  update(byID("about"), h("b", null, name), ` · ${counted(about.partitions, "partition")}`);
  byID("about").title = `Log ${about.log_id}, Waltz ${about.release}`;
  let shown = { path: "", end: new AbortController(), changed() {} };
  const show = () => {
    if (shown.path !== location.pathname) {
      shown.end.abort();
      const [title, open] = pages[location.pathname.slice(base.length)] ?? pages[""];
      const root = h("div.page");
      const end = new AbortController();
      byID("page").replaceChildren(h("h1.unseen", null, title), root);
      document.title = `${title} · ${name} · Waltz`;
      for (const link of document.querySelectorAll(".top nav a")) {
        link.ariaCurrent = /** @type {HTMLAnchorElement} */ (link).pathname === location.pathname ? "page" : null;
      }
      scrollTo(0, 0);
      shown = { path: location.pathname, end, changed: open(root, about, end.signal) };
    }
    shown.changed();
  };
  addEventListener("popstate", show);
  watchAlerts(byID("alerts"));
  show();
}

function catchTheme() {
  const root = document.documentElement;
  const remember = (/** @type {() => void} */ use) => {
    try {
      use();
    } catch {
      // The browser may forbid storage. Then the choice lasts as long as the page.
    }
  };
  remember(() => (root.dataset.theme = localStorage.getItem("theme") ?? ""));
  byID("theme").onclick = () => {
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    root.dataset.theme = root.dataset.theme && root.dataset.theme !== system ? "" : system === "dark" ? "light" : "dark";
    remember(() => localStorage.setItem("theme", root.dataset.theme ?? ""));
  };
}

catchTheme();
catchLinks();
catchKeys();
const keys = /** @type {HTMLDialogElement} */ (byID("keys"));
byID("help").onclick = () => keys.showModal();
byID("keys-close").onclick = () => keys.close();

const starting = new AbortController();
update(byID("page"), loading());
poll("console/about", 2000, starting.signal, (about, failure) => {
  if (failure) return update(byID("page"), failed(failure));
  starting.abort();
  start(about);
});
