// Schedules: when each fires, what became of its last runs, and what can be done with it.

import {actionButton, perform} from "./actions.js";
import {connection} from "./connection.js";
import {ask} from "./dialog.js";
import {cell, h} from "./dom.js";
import {ago, command, every, jobAddress, jobLink, ownerNote, scheduleAddress, state, templateLink, until} from "./format.js";
import {Listing, rankIn} from "./listing.js";
import {parametersText} from "./parameters.js";
import {keepFresh} from "./refresh.js";
import {address} from "./route.js";
import {describeRun, signOf} from "./runchart.js";
import {session} from "./session.js";

export const RUNS = 20;

const stateRank = rankIn(["failing", "paused"]);
const outcomeRank = rankIn(["failed", "timeout", "lost", "refused", "missed", "skipped", "running", "queued", "created"]);
const COLUMNS = [
  ["Schedule", "name", ({name}) => name], "Command", ["State", "state", schedule => stateRank(schedule.state)], "Timing",
  ["Next run", "next", ({next: [at]}) => at && Date.parse(at)], ["Last outcome", "outcome", ({runs}) => outcomeRank(runs[0]?.outcome)], "",
];

const textsOf = schedule => [
  schedule.name, schedule.command, schedule.template, schedule.template && parametersText(schedule.params), schedule.job.runner, schedule.owner,
  schedule.state, schedule.runs[0]?.outcome, schedule.cron ?? every(schedule.every_seconds), schedule.time_zone,
];

export function show(main, {query}, signal, report) {
  const list = new Listing("Schedules", query, {
    view: "schedules", columns: COLUMNS, texts: textsOf, row: schedule => row(schedule, refresh),
    empty: "No schedules yet. Create one to run a recurring job.",
  });
  main.append(
    h("div", {class: "bar title"}, h("h1", {}, "Schedules"),
      session.may("schedule.create") && h("a", {class: "button", href: "#/newschedule"}, "New schedule")),
    list.form, list.element);
  const refresh = keepFresh(async () => list.show(await connection.call("schedule.list", {runs: RUNS})), signal, report, {longest: 60000});
}

const row = (schedule, refresh) => {
  const {name, cron, overlap, next, job, template} = schedule;
  return h("tr", {},
    h("th", {scope: "row"}, h("a", {href: scheduleAddress(name)}, name),
      !template && h("small", {}, "on ", h("a", {href: address("jobs", {runner: job.runner})}, job.runner)), ownerNote(schedule)),
    template ? templateCell(schedule) : command(schedule.command),
    cell("", health(schedule)), h("td", {class: "timing"}, timing(schedule), h("small", {}, `overlap: ${overlap}`)),
    cell("next", next.length > 0 && [until(next[0]), cron && h("small", {}, shortTime(next[0]))]),
    cell("", outcomes(schedule)),
    h("td", {class: "actions"}, buttons(schedule, refresh)));
};

const templateCell = ({template, params}) => h("td", {class: "command"}, "template ", templateLink(template),
  h("code", {class: "line", title: parametersText(params)}, parametersText(params)));

/** A mark for each run, the newest on the right, and the last run in words. */
function outcomes({runs, unreachable}) {
  const [last] = runs;
  return [
    last ? [
      h("div", {class: "runs"}, runs.toReversed().map(mark)),
      last.job_id ? h("a", {href: jobAddress(last.job_id), "data-control": "last"}, state(last.outcome)) : state(last.outcome), " ", ago(last.at),
    ] : h("span", {class: "none"}, "No runs yet"),
    unreachable && h("small", {class: "warning"}, `May omit runs on ${unreachable.join(", ")}`),
  ];
}

function mark(run) {
  const {outcome, job_id: id} = run;
  const title = describeRun(run);
  // The Tab key stops only at runs that need attention.
  const role = id ? {href: jobAddress(id), tabindex: outcome === "completed" && "-1"} : {role: "img"};
  return h(id ? "a" : "span", {class: outcome, title, "aria-label": title, ...role}, signOf(outcome));
}

/** The state, with the reason for a failure and any warnings. */
export const health = ({state: name, problem, warnings}) => [
  state(name), problem && h("div", {}, problem), warnings.map(warning => h("div", {class: "warning"}, warning)),
];

/** Names the browser's time zone, which may differ from the schedule's. */
export const shortTime = at =>
  new Date(at).toLocaleString([], {month: "short", day: "numeric", hour: "numeric", minute: "2-digit", timeZoneName: "short"});

export const timing = ({cron, time_zone: zone, every_seconds: seconds}) =>
  cron ? [h("code", {}, cron), " ", h("span", {class: "zone"}, zone)] : every(seconds);

export function buttons({name, paused}, refresh, deleted = refresh) {
  const run = async (method, done, then = refresh) => { if (await perform(method, {name}, done)) then(); };
  return [
    actionButton("schedule.trigger", "Run now", () => run("schedule.trigger", id => [jobLink(id), " queued."]),
      {label: `Run ${name} now`}),
    session.may("schedule.update") &&
      h("a", {class: "button", href: `#/schedule/${encodeURIComponent(name)}`, "aria-label": `Edit ${name}`}, "Edit"),
    paused
      ? actionButton("schedule.resume", "Resume", () => run("schedule.resume", `${name} resumed.`),
        {label: `Resume ${name}`})
      : actionButton("schedule.pause", "Pause", () => run("schedule.pause", `${name} paused.`),
        {label: `Pause ${name}`}),
    actionButton("schedule.delete", "Delete …", async () => {
      const text = "The schedule stops creating jobs. Existing jobs are not affected.";
      if (await ask(`Delete ${name}?`, {text, action: "Delete", danger: true})) {
        await run("schedule.delete", `${name} deleted.`, deleted);
      }
    }, {danger: true, label: `Delete ${name}`}),
  ];
}
