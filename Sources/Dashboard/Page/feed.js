// Events of jobs and changes of the cluster as they come.

import {CallError, connection, UNAUTHORIZED} from "./connection.js";

const TOO_OLD = -32003;
/** Events that arrive within this window are rendered as one batch. */
const GATHERING_MS = 250;

/**
 * Passes recent and then live matching events to `take`, in order and once each, until `signal` aborts. Resumes after
 * the last event when the connection returns or the tab becomes visible again.
 * @param filter the filter for `events.subscribe`.
 * @param limit the number of recent events to start with.
 */
export async function follow(filter, limit, signal, take) {
  let after;
  while (!signal.aborted) {
    try {
      await untilSeen();
      const page = await connection.call("events.list", {...filter, limit, ...(after && {after})});
      if (signal.aborted) return;
      take(page.events);
      after = await listen({...filter, after: page.cursor}, signal, take);
    } catch (error) {
      if (error instanceof CallError && error.code === UNAUTHORIZED) return;
      if (error instanceof CallError && error.code === TOO_OLD) after = undefined;
    }
    await new Promise(resolve => setTimeout(resolve, 1000));
  }
}

/** Delivers events until the subscription ends or the tab is hidden. Returns the cursor to resume from. */
function listen(filter, signal, take) {
  return new Promise(resolve => {
    const ending = new AbortController();
    let {after} = filter;
    // Only the last event of a batch has a cursor to resume from, so hold the others back until it arrives.
    let incomplete = [];
    let complete = [];
    let timer;
    const flush = () => {
      timer = undefined;
      take(complete);
      complete = [];
    };
    const end = () => {
      ending.abort();
      clearTimeout(timer);
      if (complete.length && !signal.aborted) flush();
      resolve(after);
    };
    signal.addEventListener("abort", end, {signal: ending.signal});
    document.addEventListener("visibilitychange", end, {signal: ending.signal});
    connection.subscribe("events", filter, ending.signal, event => {
      if (event instanceof Error) return end();
      const {cursor, ...rest} = event;
      incomplete.push(rest);
      if (!cursor) return;
      after = cursor;
      complete.push(...incomplete);
      incomplete = [];
      timer ??= setTimeout(flush, GATHERING_MS);
    }).catch(end);
  });
}

function untilSeen() {
  if (!document.hidden) return;
  return new Promise(resolve => document.addEventListener("visibilitychange", resolve, {once: true}));
}

/** Gives `take` each change of members and runners from now on. */
export function watchCluster(signal, take) {
  const begin = () => connection.subscribe("cluster", {}, signal, change => {
    if (!(change instanceof Error)) take(change);
  }).catch(() => {}); // A key for some runners does not see the cluster.
  if (connection.isOpen) begin();
  connection.addEventListener("open", begin, {signal});
}
