// One schedule: its problems, its recent runs, and why the selected one failed or took as long as it did.

import {causeOf, firstFailure, showCause} from "./cause.js";
import {connection} from "./connection.js";
import {cell, h, showList, table} from "./dom.js";
import {exactSpan, jobLink, ownerNote, preciseSpan, state, templateLink, until} from "./format.js";
import {parametersText} from "./parameters.js";
import {loadProblems, problemItem} from "./problems.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address} from "./route.js";
import {drawRuns} from "./runchart.js";
import {buttons, health, RUNS, shortTime, timing} from "./schedules.js";
import {session} from "./session.js";
import {loadSteps} from "./steps.js";
import {Timeline} from "./timeline.js";

const WITHOUT_JOB = {
  skipped: "The previous run had not finished.", missed: "The schedule did not fire in time.",
  refused: "Its job could not be created.", lost: "Its job was on a node that failed.",
};

export function show(main, {name}, signal, report) {
  const [head, chart, selection, details] = [h("div"), h("div"), h("section", {"aria-label": "Selected run"}), h("div")];
  const problems = h("ul", {class: "problems"});
  const list = table("Recent runs", ["Scheduled for", "Outcome", "Duration", "Job"]);
  const recent = h("div", {hidden: true}, chart, selection, h("h2", {}, "Recent runs"), list);
  main.append(h("h1", {class: "id"}, name), head, problems, recent, details);

  let schedule, chosen, shownRun, leaving;
  function draw() {
    const {runs} = schedule;
    const run = runs.find(({at}) => at === chosen) ?? runs.find(each => each.job_id && !["created", "queued"].includes(each.outcome)) ?? runs[0];
    showList(head, [schedule], () => "head", () => summarize(schedule, refresh));
    showList(details, [schedule], () => "details", describe);
    recent.hidden = !run;
    if (!run) return;
    showList(chart, [[schedule, run.at]], () => "chart", item => drawRuns(...item, at => {
      chosen = at;
      draw();
    }));
    showList(list.tBodies[0], runs, ({at}) => at, runRow);
    if (JSON.stringify(run) === shownRun) return;
    shownRun = JSON.stringify(run);
    leaving?.abort();
    leaving = new AbortController();
    const runSignal = AbortSignal.any([signal, leaving.signal]);
    showList(selection, [run], () => "run", () => explainRun(run, runSignal));
  }

  const refresh = keepFresh(async () => {
    schedule = await connection.call("schedule.get", {name, runs: RUNS});
    draw();
  }, signal, report, PROMPTLY);
  keepFresh(async () => {
    // The schedule's state and runs already show the other kinds.
    const own = (await loadProblems({schedule: name})).filter(({kind}) => kind.startsWith("schedule_") && kind !== "schedule_failing");
    showList(problems, own, ({kind}) => kind, problem => problemItem({...problem, href: null}));
  }, signal, report, REGULARLY);
}

function summarize(schedule, refresh) {
  const {next: [next], runs, unreachable} = schedule;
  const [status, ...notes] = health(schedule);
  return h("div", {},
    h("div", {class: "summary"}, status, " ", timing(schedule), next && [". Next run ", until(next), ` (${shortTime(next)}).`],
      notes, ownerNote(schedule)),
    h("p", {class: "actions"}, buttons(schedule, refresh, () => { location.hash = "#/schedules"; })),
    unreachable && h("p", {class: "warning"}, `May omit runs on unreachable nodes: ${unreachable.join(", ")}.`),
    !runs.length && h("p", {class: "none"}, "No runs yet."));
}

function explainRun({at, outcome, job_id: id}, signal) {
  const [cause, timeline, note] = [h("div"), new Timeline(), h("p", {class: "warning"})];
  keepFresh(async () => {
    if (!id || !session.may("jobs.query")) return "final";
    const job = await connection.call("job.get", [id]);
    const {steps, isTooLarge, unreachable} = job.run?.role === "closing" ? await loadSteps(id) : {steps: [{...job, after: [], name: "job"}]};
    const failed = !job.completed_at && firstFailure(steps);
    showCause(cause, causeOf(failed ? await connection.call("job.get", [failed.id]) : job));
    await timeline.show(isTooLarge ? [] : steps);
    note.textContent = isTooLarge ? "Too many steps to draw." : unreachable ? `Omits steps on unreachable nodes: ${unreachable.join(", ")}.` : "";
    return job.completed_at && !unreachable && "final";
  }, signal, error => { if (error) note.textContent = error.message; }, PROMPTLY);
  return h("div", {}, h("h2", {}, `Run of ${dayAndTime(at)}`),
    h("p", {class: "summary"}, state(outcome), " ", id ? jobLink(id) : WITHOUT_JOB[outcome] ?? "Its job was deleted or is unreachable."),
    cause, timeline.element, note);
}

const dayAndTime = at =>
  new Date(at).toLocaleString([], {weekday: "short", month: "short", day: "numeric", hour: "numeric", minute: "2-digit", second: "2-digit"});

const runRow = ({at, outcome, seconds, job_id: id}) => h("tr", {},
  h("th", {scope: "row"}, dayAndTime(at)), cell("", state(outcome)), cell("took", seconds !== null && preciseSpan(seconds)),
  cell("", id && jobLink(id)));

function describe({job, template, params, command, overlap, catch_up: catchUp, ...limits}) {
  const duration = name => limits[name] && exactSpan(limits[name]);
  const facts = [
    ...(template ? [["Template", templateLink(template)], ["Parameters", parametersText(params)]] : [["Command", h("code", {}, command)]]),
    ["Runner", h("a", {href: address("jobs", {runner: job.runner})}, job.runner)],
    ["Overlap", overlap], ["Catch up", catchUp], ["Jitter", duration("jitter_seconds")],
    ["Late after", duration("late_after_seconds")], ["Warn after", duration("warn_after_seconds") || "off"],
  ];
  return h("div", {},
    job.caller_id && h("p", {}, h("a", {href: address("jobs", {caller_id: job.caller_id})}, `All jobs of ${job.caller_id}`)),
    h("h2", {}, "Details"),
    h("dl", {}, facts.filter(([, value]) => value).map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value)))));
}
