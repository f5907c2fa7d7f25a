// A schedule's runs: a bar for each recent one, whose height is the duration, and a calendar of all that are stored.
// Colours and signs show the outcomes.

import {connection} from "./connection.js";
import {h, showList} from "./dom.js";
import {digits, exactSpan, jobAddress, preciseSpan, state} from "./format.js";

/** So that outcomes differ by more than their colour. */
const SIGNS = {
  completed: "✓", failed: "✕", timeout: "✕", refused: "!", missed: "!", lost: "!", skipped: "–", running: "▸",
  unfinished: "▸",
};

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

/** A day has the first of these outcomes that one of its runs has. */
const WORST_FIRST = ["failed", "timeout", "lost", "refused", "missed", "unfinished", "completed", "skipped"];
const [PAGE, MOST_PAGES] = [1000, 5];
/** How long a complete reading is kept for each run. Until then, only new runs are read. */
const KEPT_MS_PER_RUN = 30;
/** This many of the latest runs also count as new while they are unfinished. */
const WATCHED = 100;

/** A row for each month and a cell for each day, in the schedule's time zone. */
export class Calendar {
  /** The stored runs by their IDs. */
  #jobs = new Map();
  #keptUntil = 0;
  #isCapped = false;
  #days = new Map();
  #chosen;
  #zone = h("span");
  #months = h("ol", {class: "months", onkeydown: event => this.#move(event)});
  #day = h("div");
  #note = h("p", {class: "warning"});
  element = h("figure", {class: "plot calendar", hidden: true},
    h("figcaption", {}, h("span", {}, "Runs by date ", this.#zone),
      h("span", {class: "legend"}, ["completed", "failed", "unfinished", "missed"].map(name =>
        h("span", {}, h("span", {class: `day ${name}`, "aria-hidden": "true"}, signOf(name)), ` ${name}`)))),
    this.#months, this.#day, this.#note);

  /** @param schedule from `schedule.get`, with its runs. */
  async show(schedule) {
    const unreachable = await this.#load(schedule);
    // The history also has the firings without a job, and the latest whose jobs are deleted.
    const runs = new Map(schedule.runs.map(({at, outcome}) => [Date.parse(at), {outcome}]));
    for (const {id, at, status} of this.#jobs.values()) runs.set(at, {id, outcome: status});
    const clock = clockOf(schedule.time_zone ?? "UTC");
    this.#days = Map.groupBy([...runs].sort(([a], [b]) => a - b).map(([at, {id, outcome}]) =>
      ({id, outcome: isUnfinished(outcome) ? "unfinished" : outcome, ...clock.read(at)})), run => run.date);
    this.#zone.replaceChildren(h("small", {class: "zone"}, clock.zone));
    this.#note.textContent = [
      this.#isCapped && `Shows only the ${digits(this.#jobs.size)} runs that were created last, so a day may have more.`,
      unreachable && `Omits runs on unreachable nodes: ${unreachable.join(", ")}.`,
    ].filter(Boolean).join(" ");
    this.element.hidden = !runs.size;
    this.#draw();
  }

  /** Returns the unreachable nodes, if any. */
  async #load({name, job: {caller_id: caller, context_id: context}}) {
    const known = [...this.#jobs.values()].sort((a, b) => a.created_at.localeCompare(b.created_at));
    const isKept = performance.now() < this.#keptUntil;
    const since = isKept ? (known.slice(-WATCHED).find(job => isUnfinished(job.status)) ?? known.at(-1))?.created_at : undefined;
    const filter = {
      caller_id: caller, context_id: context || undefined, created_from: since,
      // Other jobs may have the same caller.
      search: caller === `schedule:${name}` ? undefined : `${name}@`,
    };
    const jobs = new Map(known.filter(job => since && job.created_at < since).map(job => [job.id, job]));
    let [cursor, unreachable, pages] = [undefined, undefined, 0];
    do {
      const page = await connection.call("jobs.query", {...filter, fields: ["status", "created_at"], limit: PAGE, cursor});
      for (const job of page.jobs) {
        const [, owner, at] = /^(.+)@(\d{4}-\d\d-\d\dT[\d:]{8}Z)$/.exec(job.id) ?? [];
        if (owner === name && Date.parse(at) >= 0) jobs.set(job.id, {...job, at: Date.parse(at)});
      }
      [cursor, unreachable] = [page.next, unreachable ?? page.unreachable];
    } while (cursor && ++pages < MOST_PAGES);
    this.#jobs = jobs;
    this.#isCapped = Boolean(cursor || since && this.#isCapped);
    if (!since) this.#keptUntil = unreachable ? 0 : performance.now() + (cursor ? PAGE * MOST_PAGES : jobs.size) * KEPT_MS_PER_RUN;
    return unreachable;
  }

  #draw() {
    const days = [...this.#days].map(([date, runs], index) => ({
      date, tally: tallyOf(runs), id: runs.length === 1 && runs[0].id, isChosen: date === this.#chosen, isLast: index === this.#days.size - 1,
    }));
    const months = [...Map.groupBy(days, ({date}) => date.slice(0, 7))].reverse();
    showList(this.#months, months, ([month]) => month, month => drawMonth(...month, date => {
      this.#chosen = date === this.#chosen ? undefined : date;
      this.#draw();
    }));
    const runs = this.#days.get(this.#chosen);
    showList(this.#day, runs ? [runs] : [], () => this.#chosen, drawDay);
  }

  /** The Tab key stops only at the last day. The left and right arrows lead to the others. */
  #move(event) {
    const step = !event.altKey && !event.metaKey && {ArrowLeft: -1, ArrowRight: 1}[event.key];
    const dates = [...this.#days.keys()];
    const index = dates.indexOf(event.target.dataset.control);
    if (!step || index < 0) return;
    event.preventDefault();
    this.#months.querySelector(`[data-control="${dates[index + step]}"]`)?.focus();
  }
}

/** These share a colour, because a run's closing job is queued while its steps run. */
const isUnfinished = status => ["created", "queued", "running"].includes(status);

/** Returns the `zone`, which is UTC if the browser lacks the given one, and a function to `read` a time's date and clock. */
function clockOf(zone) {
  let format;
  try {
    // Swedish has the format of ISO 8601.
    format = new Intl.DateTimeFormat("sv-SE", {timeZone: zone, dateStyle: "short", timeStyle: "medium"});
  } catch (error) {
    if (zone === "UTC") throw error;
    return clockOf("UTC");
  }
  return {
    zone,
    read(at) {
      const [date, time] = format.format(at).split(" ");
      return {date, time: time.replace(/:00$/, "")};
    },
  };
}

/** Pairs of an outcome and its number of runs, the worst first. */
const tallyOf = runs => [...Map.groupBy(runs, run => run.outcome)].map(([outcome, {length}]) => [outcome, length])
  .sort(([a], [b]) => WORST_FIRST.indexOf(a) - WORST_FIRST.indexOf(b));

const tallyText = tally => tally.map(([outcome, runs]) => `${digits(runs)} ${outcome}`).join(", ");

/** A day with one stored run is a link to it. Any other opens the list of its runs. */
function drawMonth(month, days, choose) {
  const [year, number] = month.split("-").map(Number);
  const lastDay = new Date(Date.UTC(year, number, 0));
  const cells = Array.from({length: lastDay.getUTCDate()}, (_, index) => {
    const day = days.find(({date}) => Number(date.slice(8)) === index + 1);
    if (!day) return h("span", {class: "day", "aria-hidden": "true"}, index + 1);
    const {date, tally, id, isChosen, isLast} = day;
    const [[outcome]] = tally;
    const title = `${date}: ${id ? outcome : tallyText(tally)}`;
    const role = id ? {href: jobAddress(id)} : {type: "button", "aria-expanded": String(isChosen), onclick: () => choose(date)};
    return h(id ? "a" : "button", {
      class: `day ${outcome}`, title, "aria-label": title, "data-control": date, "data-sign": signOf(outcome), tabindex: !isLast && "-1", ...role,
    }, index + 1);
  });
  return h("li", {}, h("span", {}, lastDay.toLocaleDateString([], {month: "short", year: "numeric", timeZone: "UTC"})), cells);
}

const drawDay = runs => h("section", {"aria-label": "Runs of the selected day"},
  h("h3", {}, `${runs[0].date}: ${tallyText(tallyOf(runs))}`),
  h("ol", {class: "firings"}, runs.map(({id, time, outcome}) =>
    h("li", {}, id ? h("a", {href: jobAddress(id), title: id}, time) : time, " ", state(outcome)))));
