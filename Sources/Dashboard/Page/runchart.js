// A bar for each of a schedule's recent runs: its height is the duration, its colour and sign the outcome.

import {h} from "./dom.js";
import {exactSpan, preciseSpan} from "./format.js";

/** So that outcomes differ by more than their colour. */
const SIGNS = {completed: "✓", failed: "✕", timeout: "✕", refused: "!", missed: "!", lost: "!", skipped: "–", running: "▸"};

export const signOf = outcome => SIGNS[outcome] ?? "·";

export const describeRun = ({at, outcome, seconds}) =>
  `${new Date(at).toLocaleString()}: ${outcome}${seconds === null ? "" : `, ${preciseSpan(seconds)}`}`;

/**
 * @param selected the time of the run to mark.
 * @param select receives the time of the run that the user selects.
 */
export function drawRuns({runs, durations, warn_after_seconds: limit}, selected, select) {
  const longest = Math.max(...runs.map(run => run.seconds ?? 0));
  // A distant limit would flatten the bars.
  const showsLimit = limit <= 2 * longest;
  const top = Math.max(longest, showsLimit ? limit : 0) || 1;
  const sized = (element, seconds) => {
    element.style.height = `${seconds / top * 100}%`;
    return element;
  };
  const bars = runs.toReversed().map(run => h("button", {
    type: "button", class: run.outcome, title: describeRun(run), "aria-label": describeRun(run), "data-control": run.at,
    "data-sign": signOf(run.outcome), "aria-pressed": String(run.at === selected), onclick: () => select(run.at),
  }, sized(h("span"), run.seconds ?? 0)));
  const ends = new Set([runs.at(-1).at, runs[0].at]);
  return h("figure", {class: "plot durations"},
    h("figcaption", {}, "Duration of recent runs ", h("span", {class: "legend"},
      durations && h("span", {}, `completed: median ${preciseSpan(durations.median_seconds)}, longest ${preciseSpan(durations.max_seconds)}`),
      showsLimit && h("span", {class: "warning"}, `╌ warn after ${exactSpan(limit)}`))),
    h("div", {class: "area"},
      h("div", {class: "scale", "aria-hidden": "true"}, longest > 0 && h("span", {}, preciseSpan(top))),
      h("div", {class: "columns"}, bars, showsLimit && sized(h("div", {class: "limit"}), limit))),
    h("div", {class: "axis", "aria-hidden": "true"}, [...ends].map(at =>
      h("span", {}, new Date(at).toLocaleString([], {month: "short", day: "numeric", hour: "numeric", minute: "2-digit"})))));
}
