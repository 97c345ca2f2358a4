// Asks the gateway.

import { base } from "./route.js";

const answerMaxMs = 60e3; // a proxy or a dead machine may never answer
const lateMs = 5000; // from then on, a page does not rely on the answer before
const oldMs = 30e3; // nor on an answer of this age, as in a tab that was hidden

/** An answer that is not a success, or none at all. Then the status is 0. */
export class Failure extends Error {
  /** @type {number | null} in a poll, the milliseconds since its last answer */ ageMs = null;
  /** The question is still under way. */ late = false;

  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Returns the JSON at a path below the console's own. If the gateway asks for a pause, it waits and asks again.
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<any>}
 */
export async function get(path, signal) {
  for (;;) {
    // The origin has no user and password, which fetch would refuse.
    const answer = await fetch(location.origin + base + path, { signal: AbortSignal.any([signal, AbortSignal.timeout(answerMaxMs)]) }).catch(() => null);
    const body = await answer?.json().catch(() => null);
    signal.throwIfAborted();
    if (!answer) throw new Failure(0, "the gateway does not answer. Is it still running?");
    if (answer.ok && body) return body;
    if (answer.status !== 429) throw new Failure(answer.status, body?.detail ?? `the gateway has answered with status ${answer.status}`);
    await pause(1000, signal);
  }
}

/** Waits for a time, and then until the page is visible. @param {number} ms @param {AbortSignal} signal */
export async function pause(ms, signal) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  while (document.hidden && !signal.aborted) {
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
  }
  signal.throwIfAborted();
}

/**
 * Asks for a path again and again, until signal ends or the caller turns out to lack a role. While an answer is late,
 * take gets a failure each second.
 * @param {string} path
 * @param {number} every milliseconds between two questions; a slow answer makes it longer
 * @param {AbortSignal} signal
 * @param {(answer: any, failure: Failure | null) => void} take
 */
export async function poll(path, every, signal, take) {
  /** @type {number | null} */
  let answered = null;
  const aged = (/** @type {Failure} */ failure) => Object.assign(failure, { ageMs: answered && Date.now() - answered });
  for (;;) {
    const began = performance.now();
    const took = () => performance.now() - began;
    const watch = setInterval(() => {
      const late = took() >= lateMs || (answered != null && Date.now() - answered > oldMs);
      if (late && !signal.aborted) take(null, Object.assign(aged(new Failure(0, "the gateway has not answered yet")), { late }));
    }, 1000);
    const [answer, failure] = await get(path, signal).then((a) => [a, null], (f) => [null, f]);
    clearInterval(watch);
    if (signal.aborted) return;
    if (answer) answered = Date.now();
    take(answer, failure && aged(failure));
    if (failure?.status === 401 || failure?.status === 403) return;
    await pause(Math.max(every, Math.min(2 * took(), lateMs)), signal).catch(() => {});
  }
}
