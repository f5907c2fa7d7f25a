// Services: the list, and one service's copies and log.

import {actionButton, perform} from "./actions.js";
import {connection} from "./connection.js";
import {ask, field} from "./dialog.js";
import {cell, h, number, showList, table} from "./dom.js";
import {command, ownerNote, plainReason, releaseNote, serviceAddress, size, span, state} from "./format.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address, pageOf, showLinks} from "./route.js";
import {plainText} from "./terminal.js";

const LOG_LINES = 200;
const SIGNALS = ["HUP", "USR1", "USR2", "WINCH", "TTIN", "TTOU", "INT", "QUIT", "TERM", "KILL"];
const COLUMNS = ["Service", "Command", "State", "Ready", "Restarts", "Memory", ""];

export function show(main, {name, query}, signal, report) {
  if (name) showOne(main, name, signal, report); else showAll(main, query, signal, report);
}

function showAll(main, query, signal, report) {
  const none = h("p", {class: "none", hidden: true}, "No services yet. To keep a program running, use: hero-supervisor service create");
  const list = table("Services", COLUMNS);
  const pages = h("nav", {class: "pages", "aria-label": "Pages"});
  main.append(h("h1", {}, "Services"), none, list, pages);
  const refresh = keepFresh(async () => {
    const all = await connection.call("service.list");
    const page = pageOf(all, "services", query);
    none.hidden = all.length > 0;
    list.hidden = !all.length;
    showServices(list, page.items, refresh);
    showLinks(pages, page.links);
  }, signal, report, REGULARLY);
}

function showOne(main, name, signal, report) {
  const summary = table("Service", COLUMNS);
  const reason = h("pre", {class: "reason error", hidden: true, tabindex: 0});
  const copies = table("Copies", ["Node", "Replica", "State", "Revision", "Uptime", "Restarts", "Memory", "PID"]);
  const warnings = h("div");
  main.append(h("h1", {}, name), reason, warnings, summary, h("h2", {}, "Copies"), copies, followLog(name, signal, report));
  const refresh = keepFresh(async () => {
    const service = await connection.call("service.get", {name});
    const text = plainReason(service.reason ?? "");
    reason.hidden = !text;
    if (reason.textContent !== text) reason.textContent = text;
    showList(warnings, service.warnings ?? [], warning => warning, warning => h("p", {class: "warning"}, warning));
    showServices(summary, [service], refresh);
    showList(copies.tBodies[0], service.copies, ({node, replica}) => `${node} ${replica}`, copyRow);
  }, signal, report, PROMPTLY);
}

/** Returns a section that shows the end of the log. */
function followLog(name, signal, report) {
  const log = h("pre", {class: "output wrap", tabindex: 0, role: "region", "aria-label": "Log"});
  const dropped = h("p", {class: "warning", hidden: true});
  const cut = h("p", {class: "warning", hidden: true}, `Only the last 1 MiB of each node is shown. For more, use: hero-supervisor service logs ${name} --tail ${LOG_LINES}`);
  let shown;
  keepFresh(async () => {
    const {lines, cursor, truncated, dropped_bytes: bytes} = await connection.call("service.logs", {name, tail: LOG_LINES});
    cut.hidden = !Object.keys(truncated).length;
    dropped.hidden = !bytes;
    dropped.textContent = `${size(bytes)} of output could not be written.`;
    // Leave the text alone while the user reads further up.
    if (JSON.stringify(cursor) === shown || log.scrollHeight - log.scrollTop - log.clientHeight > 20) return;
    shown = JSON.stringify(cursor);
    log.replaceChildren(...lines.map(({time, node, replica, stream, text}) =>
      h("span", {class: stream === "stderr" && stream}, `${new Date(time).toLocaleString()} ${node}/${replica} ${plainText(text)}`)));
    log.scrollTop = log.scrollHeight;
  }, signal, report, REGULARLY);
  return h("div", {}, h("h2", {}, `Log (last ${LOG_LINES} lines)`), dropped, cut, log);
}

const showServices = (list, services, refresh) =>
  showList(list.tBodies[0], services, service => service.name, service => row(service, refresh));

const memory = bytes => cell("memory", bytes ? size(bytes) : "");

function row(service, refresh) {
  const {name, runner, copies, unreachable} = service;
  const runners = [runner, ...service.worker_runners ?? []].map(each => h("a", {href: address("jobs", {runner: each})}, each));
  const total = key => copies.reduce((sum, copy) => sum + (copy[key] ?? 0), 0);
  return h("tr", {},
    h("th", {scope: "row"}, h("a", {href: serviceAddress(name)}, name), " ",
      h("small", {}, "of ", ...runners.flatMap((link, index) => index ? [", ", link] : [link]), service.node && `, pinned to ${service.node}`), ownerNote(service),
      releaseNote(service)),
    command(service.payload),
    cell("", state(service.state), unreachable && h("div", {class: "warning"}, `Omits copies on ${unreachable.join(", ")}`)),
    cell("ready", `${service.ready} of ${service.desired}`), number("restarts", total("restarts")), memory(total("memory_bytes")),
    h("td", {class: "actions"}, buttons(service, refresh)));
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
