// A worker for Node.js 18 or later. The numbers are the rules in docs/reference/protocol.md, "Remote workers".
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { hostname } from "node:os";
import process from "node:process";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const endpoints = (process.env.HERO_ENDPOINTS ?? "127.0.0.1:8082").split(",").map((entry) => entry.trim());
const read = (variable) => process.env[variable] ? readFileSync(process.env[variable]) : undefined;
const tls = { ca: read("HERO_CA_FILE"), cert: read("HERO_TLS_CERTIFICATE"), key: read("HERO_TLS_KEY") };
const STOP_SIGNALS = ["SIGTERM", "SIGINT"];
const MAX_REPORT_BYTES = 10_000_000; // Below the default of api.max_request_bytes.
const MAX_TIMER_MS = 2 ** 31 - 1; // setTimeout runs a longer timer immediately.

/** When `signal` aborts, this half-closes the connection. That ends a long poll without losing its response. */
async function post(url, body, seconds, signal) {
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${process.env.HERO_SECRET}` };
  const options = { method: "POST", headers, signal: AbortSignal.timeout(seconds * 1000), ...tls };
  const request = (url.startsWith("https:") ? https : http).request(url, options).end(body);
  const hangUp = () => request.socket?.connecting === false ? request.socket.end() : request.destroy();
  signal?.addEventListener("abort", hangUp);
  try {
    const response = await new Promise((resolve, reject) => request.on("response", resolve).on("error", reject));
    return { status: response.statusCode, content: await text(response) };
  } finally {
    signal?.removeEventListener("abort", hangUp);
  }
}

/** Returns the JSON-RPC response. Tries the nodes in turn until one is available, or returns {} once `signal` aborts. */
async function call(method, params, { seconds = 15, signal } = {}) {
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
  if (new Blob([body]).size > MAX_REPORT_BYTES) return { error: { message: "the request is too large" } };
  while (!signal?.aborted) {
    const url = endpoints[0].includes("://") ? endpoints[0] : `http://${endpoints[0]}`;
    try {
      const { status, content } = await post(url, body, seconds, signal);
      if (status >= 300 && status < 500) return { error: { message: `HTTP status ${status}` } };
      const reply = JSON.parse(content);
      if (![-32005, -32009].includes(reply.error?.code)) return reply;
    } catch (error) {
      console.error(`${method} at ${url}: ${error.cause ?? error}`);
    }
    endpoints.push(endpoints.shift());
    await sleep(500);
  }
  return {};
}

/** Runs one leased job, and reports its outcome. Aborting `work` ends the job. */
async function run({ job, lease, lease_seconds: term }, handle, work) {
  const reported = new AbortController();
  let expiry;
  const extend = (from) => {
    clearTimeout(expiry);
    expiry = setTimeout(() => work.abort("fenced"), from + term * 900 - performance.now());
  };
  async function renew({ signal }) { // Rule 2
    for (;;) {
      await sleep(term * 1000 / 3, null, { signal });
      const sent = performance.now();
      const { result } = await call("work.renew", { leases: [lease] }, { seconds: Math.ceil(term / 6), signal });
      signal.throwIfAborted();
      if (result?.[0].state === "active") extend(sent);
      else if (result) work.abort(result[0].state);
    }
  }
  extend(performance.now());
  renew(reported).catch((error) => reported.signal.aborted || console.error(error));
  const timeout = setTimeout(() => work.abort("timeout"), Math.min(job.timeout * 1000, MAX_TIMER_MS));

  let report;
  try {
    const value = await handle(job, work.signal);
    report = { success: typeof value === "string" ? value : JSON.stringify(value) ?? "" };
  } catch (error) {
    report = work.signal.reason === "timeout" ? { error: "timed out", cause: "timeout" } : { error: String(error) };
  }
  if (work.signal.reason === "interrupted") {
    await call("work.release", { lease, started: true }); // Rule 4
  } else if (work.signal.reason === "fenced" && "error" in report) {
    await call("work.release", { lease, fenced: true }); // Rule 5
  } else if (work.signal.reason !== "lost") {
    const { error } = await call("work.finish", { lease, ...report }); // Rule 4
    if (error && error.code !== -32003) { // Rule 6
      await call("work.finish", { lease, error: `cannot report the outcome: ${error.message}`, retry: false });
    }
  }
  reported.abort();
  [expiry, timeout].forEach(clearTimeout);
}

/**
 * Calls `handle(job, signal)` for each job of a runner, one at a time. It must end promptly once `signal` aborts.
 * Returns after SIGTERM or SIGINT, when the running job has ended. A second signal aborts that job and requeues it.
 */
export async function serve(runner, handle) {
  const request = { runner, worker: `${hostname()}-${process.pid}`, wait_seconds: 20 };
  const stop = new AbortController();
  let work;
  const restoreSignals = () => STOP_SIGNALS.forEach((name) => process.off(name, onSignal));
  function onSignal() {
    if (!stop.signal.aborted) {
      console.error("worker stopping; a second signal aborts its job");
      return stop.abort();
    }
    restoreSignals(); // A third signal kills the process.
    work?.abort("interrupted");
  }
  STOP_SIGNALS.forEach((name) => process.on(name, onSignal));
  try {
    while (!stop.signal.aborted) {
      const { result = [], error } = await call("work.fetch", request, { seconds: 30, signal: stop.signal }); // Rule 1
      if (error) throw new Error(`work.fetch: ${error.message}`);
      for (const leased of result) {
        if (stop.signal.aborted) await call("work.release", { lease: leased.lease });
        else await run(leased, handle, work = new AbortController());
      }
    }
  } finally {
    restoreSignals();
  }
}
