// The URL holds the state of a page.

/** @typedef {Record<string, string | number | null | undefined>} Changes null or "" removes a parameter */

/** The path of the console, which ends in a slash. Behind a proxy, it is longer than that. */
export const base = new URL("..", import.meta.url).pathname;

/** @param {string} name */
export const param = (name) => new URLSearchParams(location.search).get(name) ?? "";

/** Returns a parameter that is a whole number from 0, or null. @param {string} name */
export const whole = (name) => (/^\d{1,15}$/.test(param(name)) ? Number(param(name)) : null);

/** Returns a path with parameters. @param {string} path @param {Changes} changes @param {string} [search] those to begin with */
export function url(path, changes, search = "") {
  const all = new URLSearchParams(search);
  for (const [name, value] of Object.entries(changes)) {
    if (value == null || value === "") all.delete(name);
    else all.set(name, String(value));
  }
  return all.size ? `${path}?${all}` : path;
}

/** Returns the present URL with changes. @param {Changes} changes */
export const here = (changes) => url(location.pathname, changes, location.search);

/** Shows another state. @param {string} to @param {boolean} [replace] leave no entry in the history */
export function go(to, replace = false) {
  if (replace || new URL(to, location.href).href === location.href) history.replaceState(null, "", to);
  else history.pushState(null, "", to);
  dispatchEvent(new PopStateEvent("popstate"));
}

/** Returns the URL that shows one transaction. @param {number} partition @param {number} id */
export const transactionURL = (partition, id) => url("log", { partition, to: id, id });

/** Lets links change the state without loading the page again. */
export function catchLinks() {
  document.addEventListener("click", (event) => {
    const target = /** @type {Element} */ (event.target);
    const inRow = getSelection()?.isCollapsed && !target.closest("button") && target.closest("tr")?.querySelector("a[data-row]");
    const to = (target.closest("a") || inRow || null)?.getAttribute("href");
    if (!to || to.startsWith("#") || target.closest("a[target]") || event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    go(to);
  });
}
