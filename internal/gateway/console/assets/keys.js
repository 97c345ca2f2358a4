// Keyboard shortcuts. An element names its key in data-key, and the link of a row has data-row.

export function catchKeys() {
  document.addEventListener("keydown", (event) => {
    const target = /** @type {HTMLElement} */ (event.target);
    if (event.metaKey || (event.ctrlKey && !event.getModifierState("AltGraph")) || document.querySelector("dialog[open]")) return;
    if (target.matches("input")) {
      if (event.key === "Escape") target.blur();
      return;
    }
    if (event.key === "j" || event.key === "k") return step(event.key === "j" ? 1 : -1);
    const owner = [...document.querySelectorAll("[data-key]")].findLast((e) => e.getAttribute("data-key") === event.key);
    if (!(owner instanceof HTMLElement)) return;
    event.preventDefault();
    if (owner instanceof HTMLInputElement) owner.focus();
    else owner.click();
  });
}

/** Moves the focus to another row. If one is open, the other opens in its place. @param {number} by */
function step(by) {
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("a[data-row]")]);
  const open = rows.findIndex((row) => row.closest(".selected"));
  const focused = rows.findIndex((row) => row === document.activeElement);
  const next = rows[Math.max(0, (focused < 0 ? open : focused) + by)];
  next?.focus();
  if (open >= 0 && next !== rows[open]) next?.click();
}
