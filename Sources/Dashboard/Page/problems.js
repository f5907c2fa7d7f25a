// What an operator should know of the cluster, from what a node knows of it.

import {h} from "./dom.js";
import {ago, count, jobAddress, scheduleAddress, serviceAddress, someOf} from "./format.js";

const BAD_RUNS = {failed: "failed", timeout: "timed out", missed: "was missed", lost: "was lost", refused: "was refused"};

/**
 * The worst first. Each has a `text`, a `detail`, perhaps the time `at` which it began, an `href` to look at, and
 * `isSevere` when work is at a standstill somewhere.
 * @param allMembers as `cluster.members` answers them.
 * @param status as `cluster.status` does.
 * @param runners as `get_all_runner_status` does.
 * @param reported the problems of `cluster.problems`.
 * @param schedules as `schedule.list` does.
 */
export function findProblems(allMembers, status, runners, reported, schedules) {
  const members = allMembers.filter(({name, state}) => state === "alive" || !status.replaced?.includes(name));
  const found = [
    ...members.flatMap(member => problemsOf(member, status.store.shared)), ...problemsOfRunners(runners, members),
    ...(status.links ?? []).map(({from, to, reason}) => ({text: `${from} cannot reach ${to}`, detail: reason})),
    // The members' events tell of a failed node sooner.
    ...reported.filter(({kind}) => kind !== "node_down").map(describeProblem),
    ...problemsOfSchedules(schedules, reported),
  ];
  if (!status.ready) found.push({text: `${status.node} is not ready`, detail: status.reason, isSevere: true});
  if (status.alone && !reported.some(({kind}) => kind === "node_alone")) {
    found.push({text: `${status.node} has no peers`, detail: status.alone});
  }
  if (status.handover.jobs) {
    found.push({text: `${count(status.handover.jobs, "job")} awaiting transfer`, detail: `from ${status.node}`});
  }
  return found.sort((a, b) => Boolean(b.isSevere) - Boolean(a.isSevere));
}

/** Turns a problem of `cluster.problems` into one of the page. */
export function describeProblem({kind, subject, since, cause, remedy, reported_by: nodes}) {
  const known = {
    address_shared: {text: `${subject} shares its address with another node`, isSevere: true},
    certificate_expiring: {text: `A certificate of ${subject} needs renewal`},
    connections_low: {text: "The database is running out of connections"},
    database_unavailable: {text: `The database is unavailable to ${someOf(nodes)}`, isSevere: true},
    dependency_missing: {text: `Jobs of ${subject} wait for a job that does not exist`},
    disk_low: {text: `Disk space is low on ${subject}`},
    job_starving: {text: `A job in queue ${subject} has long waited for resources`},
    job_stuck: {text: `Job ${subject} is still running long after its timeout`},
    lease_too_short: {text: "Running work was killed when a node lost the database"},
    node_alone: {text: `${subject} has no peers`},
    node_fails_jobs: {text: `${subject} fails jobs that succeed elsewhere`},
    node_unhealthy: {text: `${subject} is unhealthy`, isSevere: true},
    queue_unserved: {text: `Nothing can run the jobs of ${subject}`, isSevere: true, href: "#/runners"},
    results_held: {text: `${subject} holds results for a node that is down`},
    records_set_aside: {text: `${subject} has set outdated definitions aside`},
    run_lost: {text: `Run ${subject} is on a lost node`, href: "#/schedules"},
    run_out_of_order: {text: `Run ${subject} follows a later run`, href: jobAddress(subject)},
    schedule_blocked: {text: `Schedule ${subject} is blocked by an earlier run`, isSevere: true, href: scheduleAddress(subject)},
    schedule_failing: {text: `Schedule ${subject} is failing`, isSevere: true, href: scheduleAddress(subject)},
    schedule_runs_failing: {text: `The runs of ${subject} keep failing`, isSevere: true, href: scheduleAddress(subject)},
    schedule_slow: {text: `A run of ${subject} is taking longer than expected`, href: scheduleAddress(subject)},
    service_failing: {text: `Service ${subject} is failing`, isSevere: true, href: serviceAddress(subject)},
    service_access_lost: {text: `Service ${subject} has lost access to a file`, href: serviceAddress(subject)},
    service_halted: {text: `The update of service ${subject} has halted`, href: serviceAddress(subject)},
    state_unreadable: {text: `The stored state of ${subject} cannot be read`, isSevere: true},
    service_unplaced: {text: `No node can run service ${subject}`, isSevere: true, href: serviceAddress(subject)},
    webhook_failing: {text: `Webhook ${subject} is failing on ${someOf(nodes)}`},
  };
  return {text: `${subject}: ${kind.replaceAll("_", " ")}`, detail: `${cause}. Remedy: ${remedy}.`, at: since, ...known[kind]};
}

export const problemItem = ({text, detail, at, href, isSevere}) => h("li", {class: isSevere && "severe"},
  h("strong", {}, href ? h("a", {href}, text) : text), " ", ago(at), h("div", {}, detail));

function problemsOf({name, state, since, draining, problems = []}, isStoreShared) {
  const found = problems.map(problem => ({text: name, detail: problem}));
  if (state === "failed") {
    const detail = isStoreShared ? "Other nodes take over its jobs." : "Its jobs are unavailable until it returns.";
    found.push({text: `${name} is down`, detail, at: since, isSevere: true});
  }
  if (state === "suspect") found.push({text: `${name} is not responding`, detail: "It may have failed."});
  if (draining) found.push({text: `${name} is drained`, detail: "It accepts no runners until you undo the drain."});
  return found;
}

/** Reports bad last runs, which `cluster.problems` lists only when they repeat. */
export const problemsOfSchedules = (schedules, reported) => schedules.flatMap(({name, state, last_run: run}) => {
  if (state === "failing" || state === "paused" || !BAD_RUNS[run?.outcome]) return [];
  if (reported.some(({kind, subject}) => kind === "schedule_runs_failing" && subject === name)) return [];
  const href = run.job_id ? jobAddress(run.job_id) : scheduleAddress(name);
  return [{text: `The last run of ${name} ${BAD_RUNS[run.outcome]}`, at: run.at, href}];
});

function problemsOfRunners(runners, members) {
  const found = [];
  const lost = runners.filter(runner => runner.state === "unavailable").map(runner => runner.name);
  if (lost.length) {
    found.push({text: `${count(lost.length, "runner")} unavailable`, detail: someOf(lost), href: "#/runners", isSevere: true});
  }
  const paused = runners.filter(runner => runner.paused && runner.queued).map(runner => runner.name);
  if (paused.length) {
    found.push({text: `${count(paused.length, "paused runner")} with queued jobs`, detail: someOf(paused)});
  }
  // Moved runners are worth reporting only while a node is absent.
  const moved = runners.filter(runner => runner.epoch > 1 && runner.state !== "unavailable");
  if (moved.length && members.some(member => member.state !== "alive" || member.draining)) {
    const nodes = [...new Set(moved.map(runner => runner.node))].sort();
    found.push({text: `${count(moved.length, "runner")} moved to ${someOf(nodes)}`, detail: someOf(moved.map(runner => runner.name))});
  }
  return found;
}
