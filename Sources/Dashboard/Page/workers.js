// Remote workers: who is connected, and what each one runs.

import {connection} from "./connection.js";
import {cell, h, showList, table} from "./dom.js";
import {jobLink, span, state} from "./format.js";
import {keepFresh} from "./refresh.js";
import {address, pageOf, showLinks} from "./route.js";

const SHOWN_JOBS = 5;

export function show(main, {query}, signal, report) {
  const none = h("p", {class: "none", hidden: true}, "No workers are connected. To start one, run: hero-supervisor worker --runner NAME");
  const gaps = h("p", {class: "problem", hidden: true});
  const list = table("Workers", ["Worker", "State", "Runner", "Node", "Executors", "Running jobs", "Last contact"]);
  const pages = h("nav", {class: "pages", "aria-label": "Pages"});
  main.append(h("h1", {}, "Workers"), gaps, none, list, pages);
  keepFresh(async () => {
    const {workers, unreachable = []} = await connection.call("worker.list");
    gaps.hidden = !unreachable.length;
    gaps.textContent = `This list omits the workers of unreachable nodes: ${unreachable.join(", ")}.`;
    none.hidden = workers.length > 0;
    list.hidden = !workers.length;
    const page = pageOf(workers, "workers", query);
    showList(list.tBodies[0], page.items, ({name, runner, node}) => `${node} ${runner} ${name}`, row);
    showLinks(pages, page.links);
  }, signal, report);
}

const row = ({name, state: activity, runner, node, executors, running, last_contact_seconds: seconds}) => h("tr", {},
  h("th", {scope: "row"}, name), cell("", state(activity)),
  cell("runner", h("a", {href: address("jobs", {runner})}, runner)), cell("node", node),
  cell("executors", executors === null ? "any" : executors?.join(", ") ?? "unknown"),
  cell("running", running.slice(0, SHOWN_JOBS).map(id => h("div", {}, jobLink(id))), running.length > SHOWN_JOBS &&
    h("a", {href: address("jobs", {runner, status: "running"})}, `and ${running.length - SHOWN_JOBS} more`)),
  cell("last contact", seconds < 1 ? "now" : `${span(seconds)} ago`));
