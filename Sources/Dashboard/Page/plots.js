// The last hour of the cluster's jobs: how many ended and failed in each minute, and how long they waited and ran.

import {connection} from "./connection.js";
import {h, shape} from "./dom.js";
import {count, someOf, span} from "./format.js";
import {keepFresh} from "./refresh.js";

const MINUTES = 60;
const HEIGHT = 100;
const PAUSE_MS = 15000;
/** Candidate gridlines for the duration plots, in seconds. */
const SPANS = [0.001, 0.01, 0.1, 1, 10, 60, 600, 3600, 36000, 86400, 864000, 8640000, 31536000];

/** Shows the plots as long as there was a job in the last hour. */
export function showPlots(signal, report) {
  const jobs = h("figure", {class: "plot"});
  const times = h("figure", {class: "plot"});
  const element = h("section", {class: "split even", "aria-label": "The last hour", hidden: true}, jobs, times);
  let shown = "";
  keepFresh(async () => {
    const history = await connection.call("node.history");
    const gaps = describeGaps(history);
    // The time of a start varies slightly between polls.
    const text = JSON.stringify({...history, partial_before: gaps});
    if (text === shown || signal.aborted) return;
    shown = text;
    element.hidden = ![...history.completed, ...history.failed, ...history.wait_seconds].some(Boolean);
    jobs.replaceChildren(...plotJobs(history), h("small", {}, "Counts jobs that ran in the last hour. Failed includes timeouts. ", gaps));
    times.replaceChildren(...plotTimes(history), h("small", {}, gaps));
  }, signal, report, {shortest: PAUSE_MS});
  return element;
}

const describeGaps = ({partial_before: start, unreachable}) => [
  start && `Partial before ${clock(start, 0)}, when a node started.`,
  unreachable && `Partial: no data from ${someOf(unreachable)}.`,
].filter(Boolean).join(" ");

function plotJobs({since, completed, failed}) {
  const most = Math.max(1, ...completed.map((number, index) => number + failed[index]));
  const bars = completed.flatMap((number, index) => {
    const left = MINUTES - completed.length + index;
    const scale = HEIGHT / most;
    const bar = (name, value, below) => value > 0 && shape("rect", {
      class: name, x: left + 0.1, width: 0.8, y: HEIGHT - (below + value) * scale, height: value * scale,
    }, `${clock(since, index)}: ${value} ${name}`);
    return [bar("completed", number, 0), bar("failed", failed[index], number)];
  });
  const [done, lost] = [sum(completed), sum(failed)];
  return plot("Finished jobs per minute", [["completed", `${done} completed`], ["failed", `${lost} failed`]], bars,
    [[HEIGHT, String(most)]],
    `In the last hour ${count(done, "job")} completed and ${lost} failed; at most ${most} ended in one minute.`);
}

function plotTimes({since, wait_seconds: waits, run_seconds: runs}) {
  const known = [...waits, ...runs].filter(value => value !== null);
  const [least, most] = known.length ? [Math.min(...known), Math.max(...known)] : [1, 1];
  const low = SPANS.slice(0, -1).findLast(value => value <= least) ?? SPANS[0];
  const high = SPANS.find(value => value > low && value >= most) ?? SPANS.at(-1);
  // By the logarithm, since some jobs take milliseconds and others hours.
  const heightOf = value => HEIGHT * Math.log(Math.max(value, low) / low) / Math.log(high / low);
  const marks = (name, word, values) => values.map((value, index) => value !== null && shape("path", {
    class: name, d: `M${MINUTES - values.length + index} ${HEIGHT - heightOf(value)}h1`,
  }, `${clock(since, index)}: ${word} ${time(value)}`));
  const longest = values => time(Math.max(0, ...values));
  const between = SPANS.filter(value => value >= low && value <= high);
  const lines = between.length > 4 ? [low, between[Math.floor(between.length / 2)], high] : between;
  return plot("Average wait and run time",
    [["waited", `waited up to ${longest(waits)}`], ["ran", `ran up to ${longest(runs)}`]],
    [...marks("waited", "waited", waits), ...marks("ran", "ran", runs)],
    lines.map(value => [heightOf(value), time(value)]),
    `Highest one-minute averages in the last hour: wait time ${longest(waits)}, run time ${longest(runs)}.`);
}

/**
 * @param legend the class of each kind of shape, and what it means.
 * @param lines the height and the text of each line behind them.
 * @param summary for those who do not see the plot.
 */
function plot(title, legend, shapes, lines, summary) {
  const grid = lines.map(([height]) => shape("path", {class: "grid", d: `M0 ${HEIGHT - height}h${MINUTES}`}));
  const labels = lines.map(([height, text]) => {
    const label = h("span", {}, text);
    label.style.top = `${HEIGHT - height}%`;
    return label;
  });
  const picture = shape("svg", {
    viewBox: `0 0 ${MINUTES} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": summary,
  });
  picture.append(...grid, ...shapes.filter(Boolean));
  return [
    h("figcaption", {}, title, " ", h("span", {class: "legend"},
      legend.map(([name, text]) => h("span", {class: name}, text)))),
    h("div", {class: "area"}, h("div", {class: "scale", "aria-hidden": "true"}, labels), picture),
    h("div", {class: "axis", "aria-hidden": "true"}, h("span", {}, "an hour ago"), h("span", {}, "now")),
  ];
}

/** A span of time in a few letters. */
const time = seconds => seconds < 1 ? `${Math.round(seconds * 1000)} ms`
  : seconds < 60 ? `${Number(seconds.toFixed(1))} s` : span(seconds);

const sum = values => values.reduce((total, value) => total + value, 0);

/** When a minute began. */
const clock = (since, index) =>
  new Date(Date.parse(since) + index * 60000).toLocaleTimeString([], {hour: "2-digit", minute: "2-digit"});
