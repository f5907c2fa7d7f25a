// One job: what it is, how it ended or why it waits, its output, and what can be done with it.

import {actionButton, deleteJob, perform} from "./actions.js";
import {describeArtifacts} from "./artifacts.js";
import {showCause} from "./cause.js";
import {retryJob, retryJobs, stopJobs} from "./changes.js";
import {connection} from "./connection.js";
import {cell, h, showList, table} from "./dom.js";
import {follow} from "./feed.js";
import {
  ago, decisionOf, exactSpan, executedBy, firstLine, isSkip, jobLink, plainReason, preciseSpan, releaseNote, scheduleAddress,
  scheduledTime, size, state, stateOf, templateLink, took,
} from "./format.js";
import {isGrouped, showGroup} from "./group.js";
import {Output} from "./output.js";
import {describeOption, isTimed, loadOptions, timedStart} from "./options.js";
import {withoutDate} from "./parameters.js";
import {keepFresh, REGULARLY} from "./refresh.js";
import {address} from "./route.js";
import {session} from "./session.js";
import {plainText} from "./terminal.js";

const ENDED = ["completed", "failed", "timeout"];

/** Whether a job stands for a run with steps. It executes nothing itself. */
const isClosing = job => job.run?.role === "closing";
/** A closing job is queued while the steps run. */
const RUN_STATES = {created: "queued", queued: "running"};

export function show(main, {name: id}, signal, report) {
  // Screen readers announce state changes, but not every update of the elapsed time.
  const status = h("span", {role: "status"});
  const summary = h("span", {}, "Loading …");
  const reason = h("pre", {class: "reason", role: "group", tabindex: "0", "aria-label": "Reason", hidden: true});
  const [cause, buttons] = [h("div"), h("div")];
  const output = new Output(id, signal);
  const details = h("section", {"aria-label": "Details"});
  const attempts = table("Attempts", ["Attempt", "Ran on", "Outcome", "Reason", "Started", "Duration", "CPU time", "Peak memory"]);
  const [group, artifacts] = [h("div"), h("div")];
  const events = h("ol", {class: "events"});
  const execution = h("div", {}, output.element, artifacts, h("h2", {}, "Attempts"), attempts);
  main.append(h("h1", {class: "id"}, id), h("p", {class: "summary"}, status, " ", summary), cause, reason, buttons,
    group, execution, details, h("h2", {}, "History"), events);

  let shown = "";
  /** The end of the attempt whose artifacts are shown. */
  let collectedAt;
  let runner;
  let options;
  let refreshGroup;
  let isExplained;
  const refresh = keepFresh(async () => {
    const [job, history, loaded] = await Promise.all([
      connection.call("job.get", [id]), connection.call("job.history", [id]), options ?? loadOptions(),
    ]);
    options = loaded;
    // The runner may have been removed, or be unreachable.
    if (!job.timeout && runner === undefined) runner = await connection.call("runner.get", [job.runner]).catch(() => null);
    if (signal.aborted) return;
    execution.hidden = isClosing(job) || Boolean(job.skipped && !job.attempt);
    if (!execution.hidden && job.status !== "created" && job.status !== "queued") output.follow(job.attempt);
    showList(status, [(isClosing(job) && RUN_STATES[job.status]) || stateOf(job)], () => "state", state);
    summary.replaceChildren(...summarize(job), ...branchNote(job));
    const pace = ENDED.includes(job.status) ? "final" : "changing";
    const text = JSON.stringify([job, history]);
    if (text === shown) return pace;
    // A run has no cause until its last step ends, so the group shows an earlier failure.
    isExplained = !isClosing(job) || Boolean(job.failed_step);
    refreshGroup?.();
    const context = isClosing(job) ? id : isGrouped(job) && job.context_id;
    if (context) refreshGroup ??= showGroup(group, {context, current: id, changed: refresh, isExplained: () => isExplained}, signal, report);
    // The summary already shows the start time, in the user's local time.
    const isTold = isTimed(job) && job.waiting?.endsWith(job.not_before);
    const skip = job.skipped ? history.findLast(({event}) => event === "job.completed")?.reason : undefined;
    const words = job.result?.error ?? skip ?? (isTold ? "" : job.waiting ?? "");
    reason.textContent = plainText(words);
    reason.hidden = !words || Boolean(job.failed_step) && job.cause === "dependency";
    showCause(cause, job.failed_step);
    reason.className = ENDED.includes(job.status) && !job.skipped ? "reason error" : "reason";
    // Later steps follow a completed list or condition, so the node refuses to retry it alone.
    const isFollowed = job.status === "completed" && (job.is_list || job.is_condition) && !job.always;
    showList(buttons, [{status: job.status, isTimed: isTimed(job), run: job.run, isFollowed}], () => "actions", state =>
      h("p", {class: "actions"}, actions(id, state, refresh)));
    showList(details, [job], () => "details", () => h("div", {}, describe(job, runner, options)));
    showList(attempts.tBodies[0], job.attempts, attempt => attempt.attempt, attemptRow);
    showList(events, history.map(step => ({...step, place: placeOf(step, job.attempts)})), step => JSON.stringify(step), stepItem);
    const endedAt = ENDED.includes(job.status) && job.completed_at;
    if (endedAt !== collectedAt) artifacts.replaceChildren(...await describeArtifacts(job, Boolean(endedAt)));
    collectedAt = endedAt;
    shown = text;
    return pace;
  }, signal, error => {
    report(error);
    if (error && !shown) summary.textContent = "";
  }, REGULARLY);
  follow({job: id}, 1, signal, news => { if (news.length) refresh(); });
}

function summarize(job) {
  if (isClosing(job)) {
    const end = job.completed_at;
    return end ? ["Ended ", ago(end), ` after ${took(job.created_at, end)}.`] : ["Created ", ago(job.created_at), "."];
  }
  const place = executedBy(job.attempts.at(-1) ?? job);
  const when = {
    created: ["Created ", ago(job.created_at), ", not started."],
    queued: isTimed(job)
      ? [job.attempt ? "Retrying: " : "Scheduled: ", ...timedStart(job), ` (${new Date(job.not_before).toLocaleString()}).`]
      : ["Last updated ", ago(job.updated_at), "."],
    running: [`for ${took(job.started_at)} on ${place}.`],
  }[job.status] ?? [
    "Ended ", ago(job.completed_at), job.started_at ? ` after ${took(job.started_at, job.completed_at)}` : "",
    job.attempts.length ? ` on ${place}.` : ".",
  ];
  return [...when, job.attempt > 1 ? ` Attempt ${job.attempt}.` : ""];
}

function branchNote(job) {
  const decision = decisionOf(job);
  if (decision) return [" The condition is ", h("strong", {}, decision), "."];
  return typeof job.item === "string" ? [" Item: ", h("code", {class: "item"}, job.item)] : [];
}

function actions(id, {status, isTimed, run, isFollowed}, refresh) {
  const then = action => async () => { if (await action()) refresh(); };
  const [hasEnded, isRun, selectors] = [ENDED.includes(status), run?.role === "closing", [{ids: [id]}]];
  const again = run ? address(`templates/${run.template}`, {copy: id}) : address("new", {copy: id});
  const startJob = () => perform("job.start", {job_id: id}, `${id} queued.`);
  return [
    isTimed && actionButton("job.start", "Start now", then(() =>
      perform("job.start", {job_id: id, now: true}, `${id} queued to start now.`))),
    status === "created" && actionButton("job.start", "Start", then(startJob)),
    !hasEnded && actionButton("job.stop", "Stop …", then(() =>
      stopJobs(selectors, {title: `Stop ${id}?`, offersForce: isRun})), {danger: true}),
    hasEnded && !isFollowed && (isRun
      ? actionButton("job.retry", "Retry …", then(() => retryJobs(selectors, {title: `Retry ${id}?`})))
      : actionButton("job.retry", "Retry", then(() => retryJob(id)))),
    status === "timeout" && actionButton("job.retry", "Retry with more time …", then(() =>
      retryJobs(selectors, {title: `Retry ${id} with a longer timeout?`, needsTimeout: true}))),
    session.may("jobs.create") && h("a", {class: "button", href: again}, "Run again with changes"),
    status !== "running" && actionButton("job.delete", "Delete …", async () => {
      if (await deleteJob(id, isRun)) location.hash = "#/jobs";
    }, {danger: true}),
  ];
}

function describeTimeout(job, runner) {
  if (job.timeout) return exactSpan(job.timeout);
  if (!runner) return "runner default";
  return `${runner.default_timeout_seconds ? exactSpan(runner.default_timeout_seconds) : "none"} (runner default)`;
}

function describe(job, runner, options) {
  const variables = Object.entries(isClosing(job) ? withoutDate(job.env_vars) : job.env_vars ?? {});
  const scheduledAt = job.env_vars?.HERO_SCHEDULED_AT;
  const schedule = /^(.+)@\d{4}-\d\d-\d\dT[\d:]{8}Z$/.exec(job.run?.id ?? job.id)?.[1];
  const origin = [
    ["Schedule", schedule && h("a", {href: scheduleAddress(schedule)}, schedule)],
    ["Template", job.run && templateLink(job.run.template)],
    ["Run", job.run?.role === "step" && jobLink(job.run.id)],
    ["Scheduled for", scheduledAt && scheduledTime(scheduledAt)],
  ];
  const facts = isClosing(job) ? [["Caller", job.caller_id], ["Created", ago(job.created_at)]] : [
    ["Runner", h("a", {href: address("jobs", {runner: job.runner})}, job.runner)],
    ["Executor", job.executor],
    ["Release", job.release],
    ["Context", job.context_id && h("a", {href: address("jobs", {context_id: job.context_id})}, job.context_id)],
    ["Caller", job.caller_id && h("a", {href: address("jobs", {caller_id: job.caller_id})}, job.caller_id)],
    ["Timeout", describeTimeout(job, runner)],
    ["Created", ago(job.created_at)],
    ...options.filter(({name, is_shown: isShown}) => isShown && name in job).map(({name}) => describeOption(name, job)),
    ["Dependents", job.dependents?.map(id => [jobLink(id), " "])],
    ["Allowed failure", job.allowed_failure],
    ["Too large to display", job.omitted?.join(", ")],
  ];
  return [
    h("h2", {}, "Details"),
    h("dl", {}, [...origin, ...facts].filter(([, value]) => value).map(([name, value]) =>
      h("div", {}, h("dt", {}, name), h("dd", {}, value)))),
    ...(isClosing(job) ? [] : longText("Payload", job.payload ?? "Too large to display.")),
    ...(variables.length ? longText(isClosing(job) ? "Parameters" : "Environment",
      variables.map(([name, value]) => `${name}=${value}`).join("\n")) : []),
  ];
}

const longText = (title, text) => [h("h3", {}, title), h("pre", {role: "group", tabindex: "0", "aria-label": title}, text)];

const attemptRow = attempt => h("tr", {},
  h("th", {scope: "row"}, attempt.attempt), cell("on", executedBy(attempt), releaseNote(attempt)),
  cell("", state(attempt.outcome ?? "running")),
  h("td", {class: "reason", title: attempt.reason && plainReason(attempt.reason)}, firstLine(attempt.reason ?? "")), cell("", ago(attempt.started_at)),
  cell("took", took(attempt.started_at, attempt.ended_at)),
  cell("CPU", attempt.cpu_seconds !== undefined && preciseSpan(attempt.cpu_seconds)),
  cell("memory", attempt.peak_memory_bytes !== undefined && size(attempt.peak_memory_bytes)));

/** Where a step happened. The `node` of an attempt's end is the queue's owner, which only recorded it. */
function placeOf(step, attempts) {
  if (step.event === "job.moved") return ` to ${step.node}`;
  const isStart = step.event === "job.started";
  const attempt = attempts.find(({attempt: number, started_at: start, ended_at: end}) =>
    number === step.attempt && (isStart ? start : end) === step.at);
  return attempt || isStart ? ` on ${executedBy(attempt ?? step)}` : "";
}

const stepItem = step => isSkip(step) ? h("li", {}, ago(step.at), ` ${step.reason}`) : h("li", {class: step.event.replace(".", " ")},
  ago(step.at), ` ${step.event.slice(4)}${step.place}`, step.by && ` by ${step.by}`, step.reason && h("span", {class: "reason"}, ` ${plainReason(step.reason)}`));
