// Jobs, newest first, a page at a time; several can be stopped, retried or deleted at once.

import {connection} from "./connection.js";
import {cell, h, showList, table} from "./dom.js";
import {ago, command, digits, jobLink, state, took} from "./format.js";
import {showGroup} from "./group.js";
import {filterForm, parametersOf, readFilters} from "./jobfilters.js";
import {isTimed, timedStart} from "./options.js";
import {keepFresh, REGULARLY} from "./refresh.js";
import {address, showLinks} from "./route.js";
import {Selection} from "./selection.js";
import {session} from "./session.js";

const STATES = ["created", "queued", "running", "completed", "failed", "timeout"];
const FIELDS = [
  "command", "status", "runner", "context_id", "caller_id", "created_at", "started_at", "completed_at", "attempt", "not_before",
];
const PAGE = 50;
/** Where counting stops for filters that have no stored totals. */
const MOST_COUNTED = 100;
/** How many calls a search makes before it asks whether to continue. Each examines a bounded number of jobs. */
const SEARCH_CALLS = 20;

export function show(main, {query}, signal, report) {
  const filters = readFilters(query);
  const cursor = query.get("cursor");
  const jobs = table("Jobs", ["", "Job", "Command", "State", "Runner", "Context", "Caller", "Created", "Duration"]);
  jobs.className = "jobs";
  jobs.hidden = true;
  const none = h("p", {class: "none", role: "status"}, filters.search ? "Searching …" : "Loading …");
  const gaps = h("p", {class: "problem", hidden: true});
  const tabs = h("nav", {class: "tabs", "aria-label": "States"});
  const [group, exact] = [h("div"), h("div")];
  const pages = h("nav", {class: "pages", "aria-label": "Pages"});
  const changed = () => refresh();
  const selection = new Selection(changed);
  jobs.tHead.rows[0].cells[0].append(selection.all);
  main.append(
    h("div", {class: "bar title"}, h("h1", {}, "Jobs"),
      session.may("jobs.create") && h("a", {class: "button", href: "#/new"}, "New job")),
    filterForm(filters, changed), group, tabs, selection.bar, gaps, exact, none, jobs, pages);
  showTabs(tabs, filters);
  if (filters.context_id) showGroup(group, {context: filters.context_id, changed}, signal, report);
  // A whole ID is found immediately, however old the job is. Any other text is an error here.
  if (filters.search) {
    connection.call("job.status", [filters.search])
      .then(() => exact.append(h("p", {}, "A job has this ID: ", jobLink(filters.search))), () => {});
  }

  const refresh = keepFresh(async () => {
    const parameters = parametersOf(filters);
    const [page, totals] = await Promise.all([
      loadPage(parameters, cursor, signal),
      filters.search ? null : connection.call("jobs.count", {...parameters, status: undefined, limit: MOST_COUNTED}),
    ]);
    showTabs(tabs, filters, totals);
    gaps.hidden = !page.unreachable.size;
    gaps.textContent = `This list omits jobs on unreachable nodes: ${[...page.unreachable].join(", ")}.`;
    none.hidden = page.jobs.length > 0;
    none.textContent = page.next ? "No matches so far. Older jobs have not been searched yet." : "No matching jobs.";
    jobs.hidden = !page.jobs.length;
    selection.keep(page.jobs.map(job => job.id));
    showList(jobs.tBodies[0], page.jobs, job => job.id, job => row(job, selection));
    showLinks(pages, [
      cursor && {text: "Newest", href: address("jobs", filters)},
      page.next && {text: filters.search ? "Search older jobs" : "Older", href: address("jobs", {...filters, cursor: page.next})},
    ]);
    return filters.search && "final";
  }, signal, error => {
    report(error);
    if (error) none.hidden = true;
  }, REGULARLY);
}

async function loadPage(parameters, cursor, signal) {
  const page = {jobs: [], next: cursor ?? undefined, unreachable: new Set()};
  for (let calls = parameters.search ? SEARCH_CALLS : 1; calls > 0 && !signal.aborted; calls--) {
    const part = await connection.call("jobs.query", {...parameters, cursor: page.next, limit: PAGE - page.jobs.length, fields: FIELDS});
    page.jobs.push(...part.jobs);
    page.next = part.next;
    for (const node of part.unreachable ?? []) page.unreachable.add(node);
    if (!page.next || page.jobs.length >= PAGE) break;
  }
  return page;
}

function showTabs(tabs, filters, totals) {
  const sum = states => totals && digits(states.reduce((total, name) => total + totals.counts[name], 0)) +
    (states.some(name => totals.capped.includes(name)) ? "+" : "");
  const items = [["", sum(STATES)], ...STATES.map(name => [name, sum([name])])];
  showList(tabs, items, ([status]) => status, ([status, total]) => h("a", {
    href: address("jobs", {...filters, status}), name: `state-${status}`, "aria-current": status === (filters.status ?? "") && "true",
  }, status || "all", total && [" ", h("strong", {}, total)]));
}

const filterLink = (job, name) =>
  job[name] ? h("a", {class: "line", title: job[name], href: address("jobs", {[name]: job[name]})}, job[name]) : null;

function row(job, selection) {
  return h("tr", {},
    h("td", {class: "choice"}, selection.box(job.id)), cell("", h("span", {class: "line", title: job.id}, jobLink(job.id))),
    command(job.command), cell("", state(job.status), isTimed(job) && h("small", {}, ", ", timedStart(job))),
    cell("on", filterLink(job, "runner")), cell("context", filterLink(job, "context_id")), cell("caller", filterLink(job, "caller_id")),
    cell("", ago(job.created_at)), cell("took", job.completed_at && took(job.started_at, job.completed_at)));
}
