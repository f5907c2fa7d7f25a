// Runners: where each lives, what it does, and what can be done with it.

import {actionButton, perform} from "./actions.js";
import {connection} from "./connection.js";
import {History} from "./deployments.js";
import {ask, field} from "./dialog.js";
import {cell, facts, h, number, showList, table} from "./dom.js";
import {watchCluster} from "./feed.js";
import {ago, ownerNote, runnerAddress, state} from "./format.js";
import {headingsOf, Listing, rankIn} from "./listing.js";
import {loadProblems, problemItem} from "./problems.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address, currentRoute} from "./route.js";
import {changeDefaults, changeSettings} from "./runnersettings.js";

const stateRank = rankIn(["unavailable", "stopped", "stopping", "paused"]);
const counter = (title, name) => [title, name, runner => runner[name]];
const COLUMNS = [
  ["Runner", "name", ({name}) => name],
  ["State", "state", runner => stateRank(runner.paused && runner.state === "running" ? "paused" : runner.state)],
  ["Node", "node", ({node}) => node], counter("Queued", "queued"), counter("Running", "running"), ["Jobs/min", "pace", ({pace}) => pace || 0],
  counter("Completed", "completed"), counter("Failed", "failed"), counter("Timeout", "timeout"), "",
];

export function show(main, {name, query}, signal, report) {
  if (name) showOne(main, name, query, signal, report); else showAll(main, query, signal, report);
}

function showOne(main, name, query, signal, report) {
  const [problems, details] = [h("ul", {class: "problems"}), h("section", {"aria-label": "Release"})];
  const summary = table("Runner", headingsOf(COLUMNS));
  summary.className = "runners";
  summary.hidden = true;
  const gaps = h("p", {class: "problem", hidden: true});
  const history = new History(name, query, signal, report, () => refreshAll());
  main.append(h("h1", {}, name), problems, gaps, summary, history.element, details);
  const refresh = watchRunners(gaps, signal, report, all => {
    const own = all.filter(runner => runner.name === name);
    summary.hidden = !own.length;
    showList(summary.tBodies[0], own, () => name, runner => row(runner, refreshAll));
  });
  const refreshProblems = keepFresh(async () => {
    // The history shows a running deployment.
    const own = (await loadProblems()).filter(({href, kind}) => href === runnerAddress(name) && kind !== "deployment_running");
    showList(problems, own, ({text}) => text, problem => problemItem({...problem, href: null}));
  }, signal, report, REGULARLY);
  const refreshAll = () => {
    refresh();
    refreshProblems();
    refreshRelease();
  };
  let deployed;
  // This call alone fails while the runner's node is down.
  const refreshRelease = keepFresh(async () => {
    const runner = await connection.call("runner.get", [name]);
    showList(details, [runner], () => "release", describeRelease);
    // The history is larger, and so is polled less often.
    const latest = `${runner.deployment_id} ${runner.release}`;
    if (deployed && deployed !== latest) history.refresh();
    deployed = latest;
  }, signal, report, PROMPTLY);
}

function variableNames({env_vars: plain = {}, secret_env: secrets = {}}) {
  return [...Object.keys(plain), ...Object.keys(secrets).map(name => `${name} (secret)`)].join(", ");
}

function describeRelease(runner) {
  const {code = {}} = runner;
  const pairs = [
    ["Release", runner.release ?? "none"], ["Since", ago(runner.released_at)], ["Previous release", runner.previous_release],
    ["Next release", runner.next_release], ["Variables", variableNames(runner)],
    ["Variables of prepare", variableNames(code)], ["Files of install", code.install?.files.join(", ")],
    ["Executor of its code", code.executor],
  ];
  const commands = [["install", code.install?.command], ["prepare", code.prepare], ["before_update", code.before_update]]
    .filter(([, text]) => text);
  return h("div", {}, h("h2", {}, "Code and variables"), facts(pairs),
    commands.map(([name, text]) => [h("h2", {}, name), h("pre", {role: "group", tabindex: "0", "aria-label": name}, text)]),
    !runner.release && !runner.next_release && h("p", {class: "none"}, "To give a runner code or variables, use: hero-supervisor apply"));
}

function showAll(main, query, signal, report) {
  const list = new Listing("Runners", query, {
    view: "runners", columns: COLUMNS, exact: {node: "Node"}, row: runner => row(runner, refresh),
    empty: "No runners yet. Register one to run jobs.", isUrgent: runner => runner.state === "unavailable",
    texts: runner => [runner.name, runner.queue, runner.node, runner.owner, runner.state, runner.paused ? "paused" : ""],
  });
  const gaps = h("p", {class: "problem", hidden: true});
  main.append(
    h("div", {class: "bar title"}, h("h1", {}, "Runners"),
      h("div", {class: "actions"}, actionButton("register_runner", "Register a runner …", () => register(refresh)),
        actionButton("runner.set_defaults", "Defaults for new runners …", changeDefaults))),
    list.form, gaps, list.element);
  const refresh = watchRunners(gaps, signal, report, all => list.show(all));
}

/** Passes all runners to `draw` whenever they are loaded, and names unreachable nodes in `gaps`. */
function watchRunners(gaps, signal, report, draw) {
  const pace = new Pace();
  const refresh = keepFresh(async () => {
    const all = await connection.call("get_all_runner_status");
    pace.add(all);
    const missing = [...new Set(all.flatMap(runner => runner.unreachable ?? []))];
    gaps.hidden = !missing.length;
    gaps.textContent = `The counts omit jobs on unreachable nodes: ${missing.join(", ")}.`;
    draw(all.map(runner => ({...runner, pace: pace.of(runner)})));
  }, signal, report);
  watchCluster(signal, refresh);
  return refresh;
}

const countEnded = ({completed, failed, timeout}) => completed + failed + timeout;

/** How many jobs of each runner end in a minute, by what was seen in the last one. */
class Pace {
  #looks = [];

  add(runners) {
    const now = performance.now();
    this.#looks.push({now, ended: new Map(runners.map(runner => [runner.name, countEnded(runner)]))});
    while (this.#looks.length > 2 && now - this.#looks[1].now > 60000) this.#looks.shift();
  }

  /** The runner's jobs per minute; unknown until there are two samples. */
  of(runner) {
    const [first, last] = [this.#looks[0], this.#looks.at(-1)];
    const before = first.ended.get(runner.name);
    if (first === last || before === undefined) return "";
    // The count can fall when retention deletes old jobs.
    return Math.round(Math.max(0, countEnded(runner) - before) * 60000 / (last.now - first.now));
  }
}

function row(runner, refresh) {
  const {name, queue, node, epoch} = runner;
  const jobs = status => address("jobs", {runner: name, status});
  return h("tr", {},
    h("th", {scope: "row"}, h("a", {href: address("jobs", {runner: name})}, name),
      queue !== name && h("small", {}, ` queue ${queue}`), ownerNote(runner)),
    cell("", states(runner)),
    cell("node", node, epoch > 1 && h("small", {title: "Number of moves between nodes"}, ` moved ${epoch - 1}×`)),
    number("queued", runner.queued, jobs("queued"), runner.waiting_since && h("small", {}, " oldest ", ago(runner.waiting_since))),
    number("running", runner.running, jobs("running")), cell("jobs/min", runner.pace),
    number("completed", runner.completed, jobs("completed")), number("failed", runner.failed, jobs("failed")),
    number("timeout", runner.timeout, jobs("timeout")),
    h("td", {class: "actions"}, buttons(runner, refresh)));
}

/** A paused runner does not run, and may be stopped or unavailable besides. */
const states = ({paused, state: name}) =>
  [paused && state("paused"), paused && " ", (!paused || name !== "running") && state(name)];

function buttons({name, state, node, paused, owner}, refresh) {
  const run = async (method, params, done) => { if (await perform(method, params, done)) refresh(); };
  const isStopped = state === "stopped" || state === "stopping";
  return [
    paused
      ? actionButton("runner.resume", "Resume", () => run("runner.resume", {name}, `${name} resumed.`),
        {label: `Resume ${name}`})
      : actionButton("runner.pause", "Pause", () =>
        run("runner.pause", {name}, `${name} paused. New jobs will wait in its queue.`), {label: `Pause ${name}`}),
    actionButton("runner.update", "Settings …", async () => { if (await changeSettings(name, owner)) refresh(); },
      {label: `Settings for ${name}`}),
    !currentRoute().name && h("a", {class: "button", href: runnerAddress(name), "aria-label": `History of ${name}`}, "History"),
    isStopped && actionButton("start_runner", "Start", () =>
      run("start_runner", {actor_id: name}, `${name} started.`), {label: `Start ${name}`}),
    !isStopped && actionButton("stop_runner", "Stop …", async () => {
      const answer = await ask(`Stop ${name}?`, {
        text: "The runner and its services stay stopped, even across restarts, until you start it. New jobs wait in its queue.",
        fields: [h("label", {}, h("input", {type: "checkbox", name: "force"}), " Also stop and fail its running jobs")],
        action: "Stop", danger: true,
      });
      if (answer) await run("stop_runner", {actor_id: name, force: answer.force === "on"}, `${name} stopped.`);
    }, {label: `Stop ${name}`}),
    actionButton("runner.move", "Move …", async () => {
      const members = await connection.call("cluster.members");
      const targets = members.filter(member => member.state === "alive" && !member.draining && member.name !== node);
      const answer = await ask(`Move ${name}`, targets.length ? {
        text: `Moves its queue, with all of the queue's runners and waiting jobs, from ${node}.`,
        fields: [field("To", h("select", {name: "node"}, targets.map(member => h("option", {}, member.name))))],
        action: "Move",
      } : {text: "No other node is available."});
      if (answer?.node) await run("runner.move", {name, node: answer.node}, `${name} moved to ${answer.node}.`);
    }, {label: `Move ${name}`}),
  ];
}

async function register(refresh) {
  const answer = await ask("Register a runner", {
    text: "The runner is placed on the connected node, or on the node that already owns its queue.",
    fields: [
      field("Name", h("input", {name: "name", required: true, maxlength: 128})),
      field("Queue", h("input", {name: "queue", maxlength: 128}), "Runners can share a queue. Defaults to the runner's name."),
    ],
    action: "Register",
  });
  if (!answer) return;
  const params = {name: answer.name, queue: answer.queue || answer.name};
  if (await perform("register_runner", params, `${answer.name} registered.`)) refresh();
}
