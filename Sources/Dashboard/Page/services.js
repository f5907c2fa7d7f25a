// Services: the list, and one service's copies and log.

import {actionButton, perform} from "./actions.js";
import {connection} from "./connection.js";
import {ask, field} from "./dialog.js";
import {cell, h, number, showList, table} from "./dom.js";
import {command, firstLine, ownerNote, plainReason, releaseNote, serviceAddress, size, span, state} from "./format.js";
import {headingsOf, Listing, rankIn} from "./listing.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address} from "./route.js";
import {serviceLog} from "./servicelog.js";

const SIGNALS = ["HUP", "USR1", "USR2", "WINCH", "TTIN", "TTOU", "INT", "QUIT", "TERM", "KILL"];
const SHOWN_BRIEFLY = 5;
const stateRank = rankIn(["failing", "halted", "waiting", "stopping", "stopped", "starting", "updating"]);
const totalOf = ({copies}, key) => copies.reduce((sum, copy) => sum + (copy[key] ?? 0), 0);
const COLUMNS = [
  ["Service", "name", ({name}) => name], "Command", ["State", "state", service => stateRank(service.state)],
  ["Ready", "ready", ({ready}) => ready], ["Restarts", "restarts", service => totalOf(service, "restarts")],
  ["Memory", "memory", service => totalOf(service, "memory_bytes")], "",
];

export function show(main, {name, query}, signal, report) {
  if (name) showOne(main, name, query, signal, report); else showAll(main, query, signal, report);
}

function showAll(main, query, signal, report) {
  const list = new Listing("Services", query, {
    view: "services", columns: COLUMNS, row: service => row(service, refresh),
    empty: "No services yet. To keep a program running, use: hero-supervisor service create",
    texts: service => [service.name, service.payload, service.state, service.runner, service.worker_runners, service.node, service.owner],
  });
  main.append(h("h1", {}, "Services"), list.form, list.element);
  const refresh = keepFresh(async () => list.show(await connection.call("service.list")), signal, report, REGULARLY);
}

function showOne(main, name, query, signal, report) {
  const summary = table("Service", headingsOf(COLUMNS));
  const reason = h("pre", {class: "reason error", hidden: true, tabindex: 0});
  const copies = table("Copies", ["Node", "Replica", "State", "Revision", "Uptime", "Restarts", "Memory", "PID"]);
  const warnings = h("div");
  main.append(h("h1", {}, name), reason, warnings, summary, h("h2", {}, "Copies"), copies, serviceLog(name, query, signal, report));
  const refresh = keepFresh(async () => {
    const service = await connection.call("service.get", {name});
    const text = plainReason(service.reason ?? "");
    reason.hidden = !text;
    if (reason.textContent !== text) reason.textContent = text;
    showList(warnings, service.warnings ?? [], warning => warning, warning => h("p", {class: "warning"}, warning));
    showList(summary.tBodies[0], [service], () => name, () => row(service, refresh));
    showList(copies.tBodies[0], service.copies, ({node, replica}) => `${node} ${replica}`, copyRow);
  }, signal, report, PROMPTLY);
}

/** The overview's table of services, where there are any: those in the worst state first. */
export function showServices(signal, report) {
  const list = table("Services", ["Service", "State", "Ready", "Release"]);
  const more = h("a", {href: "#/services"});
  const element = h("section", {"aria-label": "Services", hidden: true}, h("h2", {}, "Services ", h("small", {}, more)), list);
  keepFresh(async () => {
    const services = await connection.call("service.list");
    element.hidden = !services.length;
    more.hidden = services.length <= SHOWN_BRIEFLY;
    more.textContent = `all ${services.length}`;
    const first = services.toSorted((a, b) => stateRank(a.state) - stateRank(b.state)).slice(0, SHOWN_BRIEFLY);
    // Without the copies, whose uptime would redraw each row.
    const briefs = first.map(({name, state, ready, desired, release, reason}) => ({name, state, ready, desired, release, reason}));
    showList(list.tBodies[0], briefs, ({name}) => name, briefRow);
  }, signal, report, REGULARLY);
  return element;
}

const briefRow = service => h("tr", {},
  h("th", {scope: "row"}, h("a", {href: serviceAddress(service.name)}, service.name)),
  h("td", {title: service.reason && firstLine(service.reason)}, state(service.state)),
  cell("ready", `${service.ready} of ${service.desired}`), cell("release", service.release && h("span", {class: "id"}, service.release)));

const memory = bytes => cell("memory", bytes ? size(bytes) : "");

function row(service, refresh) {
  const {name, runner, unreachable} = service;
  const runners = [runner, ...service.worker_runners ?? []].map(each => h("a", {href: address("jobs", {runner: each})}, each));
  return h("tr", {},
    h("th", {scope: "row"}, h("a", {href: serviceAddress(name)}, name), " ",
      h("small", {}, "of ", ...runners.flatMap((link, index) => index ? [", ", link] : [link]), service.node && `, pinned to ${service.node}`), ownerNote(service),
      releaseNote(service)),
    command(service.payload),
    cell("", state(service.state), unreachable && h("div", {class: "warning"}, `Omits copies on ${unreachable.join(", ")}`)),
    cell("ready", `${service.ready} of ${service.desired}`), number("restarts", totalOf(service, "restarts")),
    memory(totalOf(service, "memory_bytes")), h("td", {class: "actions"}, buttons(service, refresh)));
}

const copyRow = copy => h("tr", {},
  h("th", {scope: "row"}, copy.node), cell("replica", copy.replica), cell("", state(copy.state)), cell("revision", copy.revision),
  cell("uptime", copy.uptime_seconds === null ? "" : span(copy.uptime_seconds)), number("restarts", copy.restarts),
  memory(copy.memory_bytes), cell("pid", copy.pid ?? ""));

const signalButton = name => actionButton("service.signal", "Signal …", async () => {
  const choice = h("select", {name: "signal"}, ...SIGNALS.map(signal => h("option", {}, signal)));
  const answer = await ask(`Signal ${name}?`, {action: "Signal", fields: [field("Signal for the main process of each copy", choice)]});
  if (!answer) return;
  await perform("service.signal", {name, signal: answer.signal}, ({signalled, failed}) =>
    [`Sent ${answer.signal} to ${signalled.length} of the copies of ${name}.`, ...failed.map(({node, reason}) => `Not on ${node}: ${reason}.`)].join(" "));
}, {label: `Signal ${name}`});

function buttons({name, count, previous_revision: previousRevision, previous_replaced_at: replacedAt, stopped_by: stoppedBy}, refresh) {
  const button = (action, done, question) => {
    const method = `service.${action.toLowerCase().replace(" ", "")}`;
    return actionButton(method, question ? `${action} …` : action, async () => {
      const answer = question ? await ask(`${action} ${name}?`, {action, ...question}) : {};
      if (answer && await perform(method, {name, count: answer.count && Number(answer.count)}, `${name} ${done}.`)) refresh();
    }, {danger: question?.danger, label: `${action} ${name}`});
  };
  const input = h("input", {name: "count", type: "number", min: 0, value: count, required: true});
  return [
    button("Scale", "scaled", {fields: [field("Copies on each node", input)]}),
    previousRevision !== undefined && button("Roll back", "rolled back", {
      text: `It returns to the program of revision ${previousRevision}${replacedAt ? `, which was replaced on ${new Date(replacedAt).toLocaleString()}` : ""}. `
        + "Running copies are replaced one at a time.",
    }),
    stoppedBy ? button("Start", "started") : [
      button("Restart", "is restarting", {text: "Its copies are replaced one at a time."}),
      signalButton(name),
      button("Stop", "stopped", {text: "All copies stop until you start the service.", danger: true}),
    ],
  ];
}
