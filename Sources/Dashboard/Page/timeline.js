// The steps of a run on one time axis: when each waited, and when it ran.

import {connection} from "./connection.js";
import {h, showList} from "./dom.js";
import {jobAddress, preciseSpan, stateOf, stepState} from "./format.js";

/** What a job does after each event. After the others it has ended. */
const PHASES = {
  "job.created": "waited", "job.queued": "waited", "job.requeued": "waited", "job.retrying": "waited", "job.unstarted": "waited",
  "job.started": "ran",
};

export class Timeline {
  #rows = h("ol");
  #axis = h("div", {class: "axis"});
  /** The histories of retried steps, each with the state of the step for which it was read. */
  #histories = new Map();
  element = h("figure", {class: "timeline", hidden: true},
    h("figcaption", {}, "Waiting and running ",
      h("span", {class: "legend"}, h("span", {class: "waited"}, "waiting"), h("span", {class: "ran"}, "running"))),
    this.#rows, this.#axis);

  /** @param steps as `loadSteps` returns them. */
  async show(steps) {
    const ends = new Map(steps.map(step => [step.id, step.completed_at ? Date.parse(step.completed_at) : Infinity]));
    const rows = [];
    for (const step of steps) {
      const readyAt = Math.max(0, ...step.after.map(id => ends.get(id) ?? 0));
      const phases = step.not_run || step.skipped ? [] : phasesOf(await this.#eventsOf(step), readyAt);
      rows.push({id: step.id, name: step.name, status: stateOf(step), decision: step.decision, attempt: step.attempt, phases});
    }
    const drawn = rows.filter(row => row.phases.length);
    this.element.hidden = !drawn.length;
    if (!drawn.length) return;
    const start = Math.min(...drawn.map(row => row.phases[0].from));
    const length = Math.max(1, ...drawn.map(row => row.phases.at(-1).to - start));
    const firstStart = row => row.phases.find(phase => phase.kind === "ran")?.from ?? Number.MAX_VALUE;
    rows.sort((a, b) => firstStart(a) - firstStart(b));
    showList(this.#rows, rows.map(row => ({...row, start, length})), row => row.id, drawRow);
    this.#axis.replaceChildren(h("span", {}, new Date(start).toLocaleString()), h("span", {}, `+${preciseSpan(length / 1000)}`));
  }

  /** A job's own times describe only its latest attempt. */
  async #eventsOf({id, status, attempt, created_at: created, started_at: started, completed_at: ended}) {
    const events = [["job.created", created], ["job.started", started], [`job.${status}`, ended]]
      .filter(([, at]) => at).map(([event, at]) => ({event, at}));
    if (attempt === 0 || attempt === 1 && ["running", "completed"].includes(status)) return events;
    const version = JSON.stringify([status, attempt, events]);
    if (this.#histories.get(id)?.version !== version) {
      const history = await connection.call("job.history", [id]);
      this.#histories.set(id, {version, events: history.filter(({event}) => event !== "job.moved")});
    }
    return this.#histories.get(id).events;
  }
}

/** The time before `readyAt` belongs to the step's dependencies, and does not count as waiting. */
function phasesOf(events, readyAt) {
  const times = [...events.map(({at}) => Date.parse(at)), Date.now()];
  const phases = [];
  for (const [index, {event}] of events.entries()) {
    const kind = PHASES[event];
    // The times come from several clocks.
    const to = Math.max(times[index], times[index + 1]);
    const from = Math.max(times[index], kind === "waited" ? readyAt : 0);
    if (!kind || from > to) continue;
    const last = phases.at(-1);
    if (last?.kind === kind && last.to === from) last.to = to; else phases.push({kind, from, to});
  }
  return phases;
}

function drawRow({id, name, status, decision, attempt, phases, start, length}) {
  const bars = phases.map(({kind, from, to}) => {
    const bar = h("span", {class: kind, title: `${kind} ${preciseSpan((to - from) / 1000)} from ${new Date(from).toLocaleString()}`});
    Object.assign(bar.style, {left: `${(from - start) / length * 100}%`, width: `${(to - from) / length * 100}%`});
    return bar;
  });
  const totals = ["waited", "ran"].flatMap(kind => {
    const own = phases.filter(phase => phase.kind === kind);
    return own.length ? `${kind} ${preciseSpan(own.reduce((sum, {from, to}) => sum + to - from, 0) / 1000)}` : [];
  });
  return h("li", {},
    h("a", {class: "line", href: jobAddress(id), title: id}, name), stepState(status, decision),
    h("div", {class: "track", "aria-hidden": "true"}, bars), h("small", {}, totals.join(", "), attempt > 1 && ` in ${attempt} attempts`));
}
