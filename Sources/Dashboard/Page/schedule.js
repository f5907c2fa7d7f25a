// One schedule: its problems, its backfill, its runs, and why the selected one failed or took as long as it did.

import {actionButton, perform} from "./actions.js";
import {causeOf, firstFailure, showCause} from "./cause.js";
import {connection, UNAUTHORIZED} from "./connection.js";
import {ask, field, notify} from "./dialog.js";
import {cell, h, showList, table} from "./dom.js";
import {ago, count, digits, exactSpan, jobLink, ownerNote, preciseSpan, state, templateLink, until} from "./format.js";
import {parametersText} from "./parameters.js";
import {loadProblems, problemItem} from "./problems.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address} from "./route.js";
import {Calendar, drawRuns} from "./runchart.js";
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
  const [backfill, calendar] = [h("div"), new Calendar()];
  const recent = h("div", {hidden: true}, chart, selection, h("h2", {}, "Recent runs"), list);
  main.append(h("h1", {class: "id"}, name), head, problems, backfill, calendar.element, recent, details);

  let schedule, chosen, shownRun, leaving;
  function draw() {
    const {runs} = schedule;
    const run = runs.find(({at}) => at === chosen) ?? runs.find(each => each.job_id && !["created", "queued"].includes(each.outcome)) ?? runs[0];
    showList(head, [schedule], () => "head", () => summarize(schedule, refresh));
    showList(details, [schedule], () => "details", describe);
    showList(backfill, schedule.backfill ? [schedule.backfill] : [], () => "backfill", item => describeBackfill(name, item, refresh));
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
    if (session.may("jobs.query")) await calendar.show(schedule);
  }, signal, report, PROMPTLY);
  keepFresh(async () => {
    // The schedule's state, runs and backfill already show the other kinds.
    const own = (await loadProblems({schedule: name})).filter(({kind}) => kind.startsWith("schedule_") && kind !== "schedule_failing");
    showList(problems, own, ({kind}) => kind, problem => problemItem({...problem, href: null}));
  }, signal, report, REGULARLY);
}

function summarize(schedule, refresh) {
  const {next: [next], runs, unreachable} = schedule;
  const [status, ...notes] = health(schedule);
  const backfill = schedule.cron && schedule.overlap !== "replace" && !isUnfinished(schedule.backfill) &&
    actionButton("schedule.backfill", "Backfill …", async () => { if (await startBackfill(schedule)) refresh(); });
  return h("div", {},
    h("div", {class: "summary"}, status, " ", timing(schedule), next && [". Next run ", until(next), ` (${shortTime(next)}).`],
      notes, ownerNote(schedule)),
    h("p", {class: "actions"}, buttons(schedule, refresh, () => { location.hash = "#/schedules"; }).toSpliced(1, 0, backfill)),
    unreachable && h("p", {class: "warning"}, `May omit runs on unreachable nodes: ${unreachable.join(", ")}.`),
    !runs.length && !schedule.backfill && h("p", {class: "none"}, "No runs yet."));
}

const isUnfinished = backfill => ["running", "cancelling"].includes(backfill?.state);

function describeBackfill(name, backfill, refresh) {
  const {from, to, parallel, rerun, total, completed, failed, kept, active_runs: active, failed_runs: failures} = backfill;
  const ended = completed + failed + kept;
  const parts = Object.entries({completed: completed + kept, failed, running: active.length, rest: total - ended - active.length})
    .filter(([, runs]) => runs > 0).map(([kind, runs]) => {
      const part = h("span", {class: kind});
      part.style.flexGrow = runs;
      return part;
    });
  const links = (label, ids, more) => ids.length > 0 && h("p", {class: "links"}, `${label}: `, ids.map(id => [jobLink(id), " "]),
    more > 0 && `and ${digits(more)} more`);
  const cancel = (label, question, text, action) => actionButton("schedule.backfill", label, async () => {
    if (!await ask(question, {text, action, danger: true})) return;
    if (await perform("schedule.backfill", {name, cancel: true}, `The backfill of ${name} is cancelled.`)) refresh();
  });
  return h("section", {class: "group backfill", "aria-label": "Backfill"},
    h("div", {class: "bar"}, h("h2", {}, `Backfill of ${from} to ${to}`), state(backfill.state),
      h("small", {}, `${parallel} at a time${rerun ? ", also completed runs" : ""}, requested `, ago(backfill.requested_at)),
      h("span", {},
        backfill.state === "running" && cancel("Cancel backfill …", `Cancel the backfill of ${name}?`,
          "No further runs start. Those in progress continue.", "Cancel backfill"),
        backfill.state === "failed" && cancel("Accept the gaps …", `Accept the failed runs of ${name}?`,
          "The backfill counts as cancelled, and is no longer reported as a problem.", "Accept"))),
    h("div", {class: "progress", role: "progressbar", "aria-label": "Finished runs", "aria-valuenow": ended, "aria-valuemax": total}, parts),
    h("p", {class: "tally"}, h("strong", {}, `${digits(ended)} of ${digits(total)} finished`),
      Object.entries({completed, failed, running: active.length}).map(([kind, runs]) => runs > 0 && h("span", {}, state(kind), ` ${digits(runs)}`)),
      kept > 0 && h("span", {}, `${digits(kept)} had completed before`)),
    backfill.waiting && h("p", {class: "warning"}, `Waiting: ${backfill.waiting}`),
    links("In progress", active), links("Failed", failures, failed - failures.length));
}

/** What a backfill does with a firing, by the `action` of its plan. */
const BACKFILL_ACTIONS = {
  run: "to start", replace: "to delete and start again", unknown: "to start that may have completed before: no record remains",
  wait: "unfinished, to wait for", keep: "completed, to keep",
};

/** Asks for a period, and has the node's plan confirmed. Returns whether the backfill has started. */
async function startBackfill({name, time_zone: zone}, given = {}, problem) {
  const date = (label, key) => field(label, h("input", {name: key, type: "date", required: true, min: "1970-01-01", value: given[key]}));
  const answer = await ask(`Backfill ${name}`, {
    text: `Runs the firings of a past period, oldest first. Both dates are included, in ${zone ?? "UTC"}.`, action: "Continue",
    fields: [
      problem && h("p", {class: "problem", role: "alert"}, problem), date("From", "from"), date("To", "to"),
      field("Runs at a time", h("input", {name: "parallel", type: "number", required: true, min: 1, max: 32, value: given.parallel ?? 1})),
      h("label", {}, h("input", {type: "checkbox", name: "rerun", checked: Boolean(given.rerun)}), " Also repeat completed runs"),
    ],
  });
  if (!answer) return false;
  const terms = {name, from: answer.from, to: answer.to, parallel: Number(answer.parallel), rerun: Boolean(answer.rerun)};
  let plan;
  try {
    ({plan} = await connection.call("schedule.backfill", {...terms, dry_run: true}));
  } catch (error) {
    if (error.data?.cause === "invalid_params") return startBackfill({name, time_zone: zone}, answer, error.message);
    if (error.code === UNAUTHORIZED) session.refuse("schedule.backfill");
    notify(error.message, true);
    return false;
  }
  const planned = Map.groupBy(plan, ({action}) => action);
  const lines = Object.entries(BACKFILL_ACTIONS).filter(([action]) => planned.has(action))
    .map(([action, words]) => h("p", {}, `${count(planned.get(action).length, "run")} ${words}.`));
  const question = {fields: lines, action: "Start backfill", danger: planned.has("replace") || planned.has("unknown")};
  if (!await ask(`Backfill ${name} from ${terms.from} to ${terms.to}?`, question)) return false;
  return perform("schedule.backfill", {...terms, confirm: planned.has("unknown")}, `The backfill of ${name} has started.`);
}

function explainRun({at, outcome, job_id: id}, signal) {
  const [cause, timeline, note] = [h("div"), new Timeline(), h("p", {class: "warning"})];
  let known;
  keepFresh(async () => {
    if (!id || !session.may("jobs.query")) return "final";
    const job = await connection.call("job.get", [id]);
    const {steps, isTooLarge, unreachable} = job.run?.role === "closing" ? await loadSteps(id, known) : {steps: [{...job, after: [], name: "job"}]};
    known = steps;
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
