// Keeps what a view shows up to date, at little cost.

import {connection, ConnectionLost} from "./connection.js";

const SHORTEST_MS = 5000;
/** The bandwidth budget for background polling. */
const BYTES_PER_SECOND = 1000;
/** The pace of small responses, which large ones that arrive at the same time must not slow down. */
export const PROMPTLY = {longest: SHORTEST_MS};
/** The same for responses of moderate size. */
export const REGULARLY = {longest: 15000};

/**
 * Calls `load` now and every few seconds until `signal` aborts: less often for large responses, and never while the tab
 * is hidden. Returns a function that requests a refresh. Once `load` returns "final", only that function reloads.
 * @param report receives each error, and null after recovery.
 * @param shortest the minimum interval between calls, in milliseconds.
 * @param longest the maximum interval.
 */
export function keepFresh(load, signal, report, {shortest = SHORTEST_MS, longest = Infinity} = {}) {
  let timer;
  let isLoading = false;
  let isStale = false;
  let hasFailed = false;

  async function run() {
    clearTimeout(timer);
    if (signal.aborted) return;
    isStale = true;
    if (isLoading || document.hidden) return;
    isLoading = true;
    isStale = false;
    const before = connection.received;
    let isFinal = false;
    try {
      isFinal = await load() === "final";
      // The error on the page may be that of another part of the view.
      if (!signal.aborted && hasFailed) report(null);
      hasFailed = false;
    } catch (error) {
      hasFailed = true;
      // The page says by itself that the connection is lost.
      if (!signal.aborted && !(error instanceof ConnectionLost)) report(error);
    }
    isLoading = false;
    const size = connection.received - before;
    const pause = isStale ? 1000 : Math.max(shortest, Math.min(longest, size / BYTES_PER_SECOND * 1000));
    if (!signal.aborted && (isStale || !isFinal)) timer = setTimeout(run, pause);
  }

  document.addEventListener("visibilitychange", run, {signal});
  connection.addEventListener("open", run, {signal});
  addEventListener("focus", run, {signal});
  signal.addEventListener("abort", () => clearTimeout(timer));
  run();
  return () => {
    if (isLoading) {
      isStale = true;
    } else {
      clearTimeout(timer);
      timer = setTimeout(run, 300);
    }
  };
}
