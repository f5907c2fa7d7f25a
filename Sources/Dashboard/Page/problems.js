// What an operator should know of the cluster, from what a node knows of it.

import {count, someOf} from "./format.js";

/**
 * The worst first. Each has a `text`, a `detail`, perhaps the time `at` which it began, and `isSevere` when work is at a
 * standstill somewhere.
 * @param members as `cluster.members` answers them.
 * @param status as `cluster.status` does.
 * @param runners as `get_all_runner_status` does.
 * @param webhooks as `webhook.list` does.
 */
export function findProblems(members, status, runners, webhooks) {
  const found = [
    ...members.flatMap(member => problemsOf(member, status.store.shared)), ...problemsOfRunners(runners, members),
    ...(status.links ?? []).map(({from, to, reason}) => ({text: `${from} does not reach ${to}`, detail: reason})),
    ...webhooks.filter(hook => hook.problem).map(({name, node, waiting, problem}) =>
      ({text: `Webhook ${name} does not take what ${node} tells`, detail: `${problem} (${waiting} waiting)`})),
  ];
  if (!status.ready) found.push({text: `${status.node} takes no work`, detail: status.reason, isSevere: true});
  if (status.alone) found.push({text: `${status.node} is alone`, detail: status.alone});
  if (status.handover.jobs) {
    found.push({text: `${count(status.handover.jobs, "job")} to be handed over`, detail: `by ${status.node}`});
  }
  return found.sort((a, b) => Boolean(b.isSevere) - Boolean(a.isSevere));
}

function problemsOf({name, state, since, draining, problems = []}, isStoreShared) {
  const found = problems.map(problem => ({text: name, detail: problem}));
  if (state === "failed") {
    const detail = isStoreShared ? "Its jobs go on elsewhere." : "Jobs on its disk are not shown until it is back.";
    found.push({text: `${name} is gone`, detail, at: since, isSevere: true});
  }
  if (state === "suspect") found.push({text: `${name} does not answer`, detail: "It may have failed."});
  if (draining) found.push({text: `${name} is drained`, detail: "It takes no runners until that is undone."});
  return found;
}

function problemsOfRunners(runners, members) {
  const found = [];
  const lost = runners.filter(runner => runner.state === "unavailable").map(runner => runner.name);
  if (lost.length) {
    found.push({text: `${count(lost.length, "runner")} without a node that answers`, detail: someOf(lost), isSevere: true});
  }
  const paused = runners.filter(runner => runner.paused && runner.queued).map(runner => runner.name);
  if (paused.length) {
    found.push({text: `${count(paused.length, "paused runner")} with jobs that wait`, detail: someOf(paused)});
  }
  // Moved runners are worth reporting only while a node is absent.
  const moved = runners.filter(runner => runner.epoch > 1 && runner.state !== "unavailable");
  if (moved.length && members.some(member => member.state !== "alive" || member.draining)) {
    const places = moved.map(({name, node}) => `${name} is on ${node}`);
    found.push({text: "Runners that have moved", detail: someOf(places)});
  }
  return found;
}
