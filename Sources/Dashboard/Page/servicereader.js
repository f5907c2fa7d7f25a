// Reads the stored log of a service from all nodes, and keeps the selected lines.

import {connection, ConnectionLost} from "./connection.js";
import {size} from "./format.js";

/** What one page holds. Browsers stall on much more. */
const PAGE_LINES = 1000;
const PAGE_CHARACTERS = 250000;

/** The warnings about what a response of `service.logs` lacks. */
export const gapsOf = ({unreachable, dropped_bytes: bytes}) => [
  unreachable && `Omits the output on unreachable nodes: ${unreachable.join(", ")}.`,
  bytes && `${size(bytes)} of output could not be written.`,
].filter(Boolean);

/**
 * Passes each line from `from` until before `to` (in milliseconds) to `take`, in the order of their times. It holds one
 * response of each node, and reads each log to its end, because a clock may have been set back.
 * @param warn receives a sentence about each gap.
 * @param progress receives the part that has been read, from 0 to 1.
 */
export async function readServiceLog(name, {from, to}, signal, {take, warn, progress}) {
  async function call(params) {
    for (;;) {
      const response = await connection.call("service.logs", {name, ...params}).catch(error => {
        if (!(error instanceof ConnectionLost)) throw error;
      });
      signal.throwIfAborted();
      if (response) return response;
    }
  }

  async function refill(log) {
    const {node, position, time: before} = log;
    if (position >= log.end) return;
    const {lines, cursor, skipped_bytes: skipped, unreachable} = await call({node, cursor: {[node]: position}});
    if (unreachable || cursor[node] < position) {
      warn(`Omits the rest of the output on ${node}: ${unreachable ? "the node became unreachable" : "its log was deleted"}.`);
      return;
    }
    for (const line of lines) line.at = Date.parse(line.time);
    const after = lines[0]?.at ?? Date.now();
    if (skipped && from <= after && before < to) {
      const gap = position ? `between ${exactTime(before)} and ${exactTime(after)}` : `before ${exactTime(after)}`;
      warn(`Log rotation has deleted the output on ${node} ${gap}.`);
    }
    Object.assign(log, {position: cursor[node], time: lines.at(-1)?.at, lines: lines.reverse(), skipped: log.skipped + skipped});
  }

  // A busy service would otherwise keep the reading from ending.
  const ends = await call({tail: 0});
  gapsOf(ends).forEach(gap => warn(gap));
  const logs = Object.entries(ends.cursor).map(([node, end]) => ({node, end, position: 0, skipped: 0, time: -Infinity, lines: []}));
  const total = key => logs.reduce((sum, log) => sum + log[key] - log.skipped, 0);
  await Promise.all(logs.map(refill));
  for (;;) {
    let first;
    for (const log of logs) if (log.lines.length && !(first?.lines.at(-1).at <= log.lines.at(-1).at)) first = log;
    if (!first) return;
    const line = first.lines.pop();
    if (line.at >= from && line.at < to) take(line);
    if (first.lines.length) continue;
    progress(Math.min(1, total("position") / Math.max(1, total("end"))));
    await refill(first);
  }
}

const CLOCK = new Intl.DateTimeFormat([], {dateStyle: "short", timeStyle: "medium"});

export const exactTime = at => CLOCK.format(new Date(at));

/** Lines in the format of the download, by pages. Full pages are blobs, which a browser can move out of memory. */
export class LinePages {
  /** For each page: the number of lines before it, its own number, and its text. */
  pages = [];
  count = 0;
  #characters = 0;

  add({time, node, replica, stream, text}) {
    let page = this.pages.at(-1);
    if (!page || page.count >= PAGE_LINES || this.#characters + text.length > PAGE_CHARACTERS) {
      if (page) page.parts = [new Blob([page.parts.join("")])];
      this.pages.push(page = {before: this.count, count: 0, parts: []});
      this.#characters = 0;
    }
    page.parts.push(`${time} ${node}/${replica} ${stream} ${text}\n`);
    page.count += 1;
    this.count += 1;
    this.#characters += text.length;
  }

  async read(index) {
    const rows = (await new Blob(this.pages[index].parts).text()).split("\n").slice(0, -1);
    return rows.map(row => /^(?<time>\S+) (?<node>\S+)\/(?<replica>\d+) (?<stream>\S+) (?<text>.*)/s.exec(row).groups);
  }
}
