// Deployments: a runner's history, the progress of an unfinished one, rollbacks, and the overview's latest.

import {actionButton, perform} from "./actions.js";
import {connection} from "./connection.js";
import {ask} from "./dialog.js";
import {cell, facts, h, showList, table} from "./dom.js";
import {ago, firstLine, plainReason, runnerAddress, serviceAddress, someOf, state, took} from "./format.js";
import {keepFresh, REGULARLY} from "./refresh.js";
import {replaceFilters} from "./route.js";
import {plainText} from "./terminal.js";

const COLUMNS = ["Number", "Started", "By", "Commit", "Release", "Outcome", "Changes", ""];
/** A runner keeps its last ten deployments, and its last ten successful ones. */
const KEPT = 20;
const SHOWN_RECENT = 5;
const CLOSELY = {shortest: 1000, longest: 1000};

const partOf = (deployment, runner) => deployment.runners.find(({name}) => name === runner);

const isFailure = ({outcome}) => outcome === "failed" || outcome === "halted";

/** The outcome, or else the step. */
const stateOf = ({outcome, step}) =>
  outcome ? state(outcome) : h("span", {class: "state running"}, step === "updating_stores" ? "updating" : step);

function commitOf({commit}) {
  const short = commit?.replace(/^([\da-f]{12})[\da-f]+/, "$1").replace(/^(.{20}).+/u, "$1…");
  return short && h("span", {class: "id", title: commit}, short);
}

const releaseOf = ({release}) => release && h("span", {class: "id"}, release);

function summarize({kind, changes}, {restores} = {}) {
  if (kind !== "rollback") return someOf([...new Set(changes.map(({name}) => name))]);
  return restores ? `rollback to ${restores}` : "rollback";
}

/** The deployment that is running or halted. The next one that gets the runner takes a halted one over. */
function unfinishedOf(deployments) {
  // Of two that run, the later one is about to withdraw.
  const running = deployments.findLast(({outcome}) => !outcome);
  const last = deployments.find(({kind, outcome}) => kind !== "set" && outcome !== "withdrawn");
  return running ?? (last?.outcome === "halted" ? last : undefined);
}

/** The deployments of one runner. `?deployment=NUMBER` in the URL opens the details of one. */
export class History {
  #unfinished = h("section", {class: "group deployment", "aria-label": "Unfinished deployment", hidden: true});
  #table = table("History", COLUMNS);
  #section = h("section", {"aria-label": "History", hidden: true}, h("h2", {}, "History"), this.#table);
  element = h("div", {}, this.#unfinished, this.#section);
  #runner;
  #onChange;
  #refresh;
  #deployments = [];
  /** The last result of `deployment.get`, which alone has the progress of nodes and services. */
  #progress;
  /** The number of the open entry, or 0 for none. Undefined until the user chooses. */
  #chosen;

  /** @param onChange is called when a deployment has changed the runner. */
  constructor(runner, query, signal, report, onChange) {
    this.#runner = runner;
    this.#onChange = onChange;
    this.#chosen = Number(query.get("deployment")) || undefined;
    this.#table.className = "deployments";
    const follow = keepFresh(() => this.#follow(), signal, report, CLOSELY);
    this.#refresh = keepFresh(async () => {
      this.#deployments = await connection.call("deployment.list", {runner, limit: KEPT});
      this.#draw();
      follow();
    }, signal, report, REGULARLY);
  }

  refresh() { this.#refresh(); }

  async #follow() {
    const running = unfinishedOf(this.#deployments);
    if (!running || running.outcome) return "final";
    this.#progress = await connection.call("deployment.get", {id: running.id});
    this.#draw();
    if (!this.#progress.outcome) return;
    this.#refresh();
    this.#onChange();
    return "final";
  }

  #draw() {
    this.#deployments = this.#deployments.map(each => !each.outcome && each.id === this.#progress?.id ? this.#progress : each);
    const deployments = this.#deployments;
    const unfinished = unfinishedOf(deployments);
    this.#drawUnfinished(unfinished);
    const current = deployments.find(({outcome}) => outcome === "succeeded");
    const rows = deployments.flatMap((deployment, index) => {
      const {number} = partOf(deployment, this.#runner);
      const isOpen = this.#chosen === undefined ? index === 0 && deployment.outcome === "failed" : this.#chosen === number;
      const entry = {
        key: deployment.id, deployment, isOpen, isCurrent: deployment === current && !unfinished,
        isTarget: deployment.outcome === "succeeded" && deployment !== current && !unfinished,
      };
      return isOpen && deployment !== unfinished ? [entry, {key: `${deployment.id} details`, details: deployment}] : [entry];
    });
    this.#section.hidden = !rows.length;
    showList(this.#table.tBodies[0], rows, ({key}) => key, row => row.details ? this.#detailsRow(row.details) : this.#row(row, unfinished));
  }

  /** Draws each part by itself, so that progress ends no selection and scrolls no output. */
  #drawUnfinished(deployment) {
    this.#unfinished.hidden = !deployment;
    if (!deployment) return;
    const {id, step, outcome} = deployment;
    const title = {key: "title", data: {id, step, outcome}, render: () => this.#title(deployment)};
    showList(this.#unfinished, [title, ...partsOf(deployment, this.#runner)], ({key}) => key, ({render}) => render());
  }

  #title(deployment) {
    const {number} = partOf(deployment, this.#runner);
    const canUndo = !["undoing", "restoring", "unlocking"].includes(deployment.step);
    return h("div", {class: "bar"}, h("h2", {}, `Deployment ${number} `, h("small", {}, stateOf(deployment))),
      h("div", {class: "actions"}, canUndo && actionButton("runner.rollback", "Undo …", () => this.#undo(deployment),
        {danger: true, label: `Undo deployment ${number}`})));
  }

  #row({deployment, isOpen, isCurrent, isTarget}, unfinished) {
    const part = partOf(deployment, this.#runner);
    const toggle = () => {
      this.#chosen = isOpen ? 0 : part.number;
      replaceFilters({deployment: this.#chosen});
      this.#draw();
    };
    return h("tr", {},
      h("th", {scope: "row"}, part.number, isCurrent && h("small", {}, " current")),
      cell("", ago(deployment.started_at)), cell("by", deployment.by), cell("commit", commitOf(deployment)),
      cell("release", releaseOf(part)), cell("", stateOf(deployment)), cell("changes", summarize(deployment, part)),
      h("td", {class: "actions"},
        isTarget && actionButton("runner.rollback", "Roll back …", () => this.#rollBack(deployment), {label: `Roll back to ${part.number}`}),
        deployment !== unfinished && h("button", {
          type: "button", "aria-expanded": String(isOpen), "aria-label": `Details of ${part.number}`, onclick: toggle,
        }, "Details")));
  }

  #detailsRow(deployment) {
    return h("tr", {class: "details"}, h("td", {colspan: COLUMNS.length},
      h("div", {class: "deployment"}, partsOf(deployment, this.#runner).map(({render}) => render()))));
  }

  async #rollBack(target) {
    const {number, release} = partOf(target, this.#runner);
    const text = `Its code, variables, settings, services, schedules and templates return to those of ${new Date(target.started_at).toLocaleString()}`
      + `${release ? ` (release ${release})` : ""}. Running copies are replaced one at a time. Migrations are not undone.`;
    if (!await ask(`Roll ${this.#runner} back to deployment ${number}?`, {text, action: "Roll back", danger: true})) return;
    await this.#request({to: number}, `${this.#runner} is rolling back to deployment ${number}.`);
  }

  async #undo(deployment) {
    const {number} = partOf(deployment, this.#runner);
    const names = someOf(deployment.runners.map(({name}) => name));
    const text = `The former definitions of ${names} are restored. Migrations are not undone.`;
    if (!await ask(`Undo deployment ${number}?`, {text, action: "Undo", danger: true})) return;
    await this.#request({undo: number}, `Deployment ${number} is being undone.`);
  }

  async #request(params, done) {
    await perform("runner.rollback", {name: this.#runner, ...params}, done);
    this.#refresh();
    this.#onChange();
  }
}

/** The details of a deployment. Each part has the data that it shows, by which `showList` notices a change. */
function partsOf(deployment, runner) {
  const {kind, name, by, commit, started_at: start, ended_at: end, error, notes, changes, services, runners} = deployment;
  const {release, previous_release: previous, restores} = partOf(deployment, runner);
  const others = runners.map(each => each.name).filter(other => other !== runner);
  const part = (key, data, render) => (Array.isArray(data) ? data.length : data) && {key, data, render: () => render(data)};
  const of = each => runners.length > 1 ? ` of ${each.name}` : "";
  return [
    part("error", error, () => reason(error)),
    part("notes", notes, () => h("ul", {"aria-label": "Notes"}, notes.map(note => h("li", {}, note)))),
    part("facts", {start, end, release, previous}, () => facts([
      ["Kind", restores ? `rollback to ${restores}` : kind], ["File", name], ["By", by], ["Started", ago(start)],
      ["Took", end && kind !== "set" && took(start, end)], ["Commit", commit], ["Release", release],
      ["Previous release", previous !== release && previous],
      ["Other runners", others.length && others.map(other => [h("a", {href: runnerAddress(other)}, other), " "])],
    ])),
    ...runners.flatMap(each => [
      part(`nodes ${each.name}`, each.nodes, nodes => describeNodes(`Nodes${of(each)}`, nodes)),
      part(`migration ${each.name}`, each.migration, migration => describeMigration(`before_update${of(each)}`, migration, error)),
    ]),
    part("services", services, describeServices),
    part("changes", changes, () => h("div", {}, h("h3", {}, "Changes"), h("ul", {class: "items"},
      changes.map(change => h("li", {}, `${change.action} ${change.kind.replace("_", " ")} `, h("strong", {}, change.name)))))),
  ].filter(Boolean);
}

const reason = text => h("pre", {class: "reason error", role: "group", "aria-label": "Error", tabindex: 0}, plainReason(text));

const NODE_NOTES = {absent: "prepares it later", ineligible: "does not run this code"};

const describeNodes = (title, nodes) => h("div", {}, h("h3", {}, title), h("ul", {class: "items", "aria-label": title},
  nodes.map(({node, state: name}) => h("li", {}, h("strong", {}, node), " ", state(name), " ", h("small", {}, NODE_NOTES[name])))));

function describeMigration(title, {node, state: name, error, output}, shownError) {
  return h("div", {}, h("h3", {}, `${title} on ${node} `, h("small", {}, state(name))),
    error && !shownError?.includes(error) && reason(error),
    output && h("pre", {class: "reason", role: "group", "aria-label": `Output of ${title}`, tabindex: 0}, plainText(output)));
}

const describeServices = services => h("div", {}, h("h3", {}, "Services"), h("ul", {class: "lines", "aria-label": "Services"},
  services.map(({name, state: now, ready, desired, reason: why}) => h("li", {},
    h("strong", {}, h("a", {href: serviceAddress(name)}, name)), " ", state(now), `, ${ready} of ${desired} ready `,
    why && h("small", {title: why}, firstLine(why))))));

/** The overview's table of the latest deployments, where there are any. */
export function showRecentDeployments(signal, report) {
  const list = table("Recent deployments", ["Deployment", "Started", "By", "Commit", "Outcome"]);
  list.className = "deployments";
  const element = h("section", {"aria-label": "Recent deployments", hidden: true}, h("h2", {}, "Recent deployments"), list);
  keepFresh(async () => {
    const deployments = await connection.call("deployment.list", {limit: SHOWN_RECENT});
    element.hidden = !deployments.length;
    showList(list.tBodies[0], deployments, ({id}) => id, recentRow);
  }, signal, report, REGULARLY);
  return element;
}

function recentRow(deployment) {
  const {runners, kind, error} = deployment;
  const links = runners.map(({name, number}) => h("a", {href: `${runnerAddress(name)}?deployment=${number}`}, `${name} ${number}`));
  return h("tr", {},
    h("th", {scope: "row"}, links.map((link, index) => [index > 0 && ", ", link]), kind === "rollback" && h("small", {}, " rollback")),
    cell("", ago(deployment.started_at)), cell("by", deployment.by), cell("commit", commitOf(deployment)),
    h("td", {title: isFailure(deployment) && firstLine(error ?? "")}, stateOf(deployment)));
}
