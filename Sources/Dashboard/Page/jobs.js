// Jobs, newest first, a page at a time; several can be stopped, retried or deleted at once.

import {connection} from "./connection.js";
import {cell, h, showList, table} from "./dom.js";
import {ago, command, digits, jobLink, state, stateOf, templateLink, took} from "./format.js";
import {progressOf, showGroup} from "./group.js";
import {filterForm, parametersOf, readFilters} from "./jobfilters.js";
import {addProgress, listMembers, loadPage, matchingParameters, selectorsOf} from "./jobpage.js";
import {isTimed, timedStart} from "./options.js";
import {keepFresh, REGULARLY} from "./refresh.js";
import {address, showLinks} from "./route.js";
import {Selection} from "./selection.js";
import {session} from "./session.js";
import {memberName} from "./steps.js";

const STATES = ["created", "queued", "running", "completed", "failed", "timeout"];
/** A group has the first of these states that a member has. */
const GROUP_STATES = ["running", "queued", "created", "failed", "timeout", "completed"];
/** Where counting stops for filters that have no stored totals. */
const MOST_COUNTED = 100;
/** A page that takes many calls, to skip a large array, is kept this long for each of them. */
const KEPT_MS_PER_CALL = 400;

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
  const canGroup = !filters.search && !filters.context_id;
  let [page, keptUntil, rows] = [null, 0, []];
  const changed = () => {
    keptUntil = 0;
    refresh();
  };
  const selection = new Selection(changed, key => {
    const {job, group: name, closing} = rows.find(each => each.key === key);
    return !name ? job.id : closing ? name : listMembers(name, parametersOf(filters));
  }, keys => selectorsOf(rows.filter(({key}) => keys.has(key)), parametersOf(filters)));
  jobs.tHead.rows[0].cells[0].append(selection.all);
  main.append(
    h("div", {class: "bar title"}, h("h1", {}, "Jobs"),
      session.may("jobs.create") && h("a", {class: "button", href: "#/new"}, "New job")),
    group, filterForm(filters, changed), tabs, selection.bar, gaps, exact, none, jobs, pages);
  showTabs(tabs, filters);
  if (filters.context_id) showGroup(group, {context: filters.context_id, changed}, signal, report);
  // A whole ID is found immediately, however old the job is. Any other text is an error here.
  if (filters.search) {
    connection.call("job.status", [filters.search])
      .then(() => exact.append(h("p", {}, "A job has this ID: ", jobLink(filters.search))), () => {});
  }

  const refresh = keepFresh(async () => {
    const parameters = parametersOf(filters);
    if (performance.now() >= keptUntil) {
      page = await loadPage(parameters, cursor, canGroup && !filters.each, signal);
      keptUntil = canGroup && page.calls > 10 ? performance.now() + page.calls * KEPT_MS_PER_CALL : 0;
    }
    const [totals, ...loaded] = await Promise.all([
      filters.search ? null : connection.call("jobs.count", {...parameters, status: undefined, limit: MOST_COUNTED}),
      ...page.rows.map(addProgress),
    ]);
    rows = loaded;
    showTabs(tabs, filters, totals);
    gaps.hidden = !page.unreachable.size;
    gaps.textContent = `This list omits jobs on unreachable nodes: ${[...page.unreachable].join(", ")}.`;
    none.hidden = rows.length > 0;
    none.textContent = page.next ? "No matches so far. Older jobs have not been searched yet." : "No matching jobs.";
    jobs.hidden = !rows.length;
    selection.keep(rows.map(({key}) => key));
    showList(jobs.tBodies[0], rows, ({key}) => key, item =>
      h("tr", {}, h("td", {class: "choice"}, selection.box(item.key)),
        item.group ? groupCells(item, filters) : jobCells(item.job, matchingParameters(item.job, filters.search))));
    showLinks(pages, [
      cursor && {text: "Newest", href: address("jobs", filters)},
      page.next && {text: filters.search ? "Search older jobs" : "Older", href: address("jobs", {...filters, cursor: page.next})},
      canGroup && {text: filters.each ? "Group arrays and runs" : "List every job", href: address("jobs", {...filters, each: !filters.each})},
    ]);
    return filters.search && "final";
  }, signal, error => {
    report(error);
    if (error) none.hidden = true;
  }, REGULARLY);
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

const jobCells = (job, match) => [
  cell("", h("span", {class: "line", title: job.id}, jobLink(job.id)), match && h("small", {class: "line match", title: match}, match)),
  command(job.command), cell("", state(stateOf(job)), isTimed(job) && h("small", {}, ", ", timedStart(job))),
  ...originCells(job), cell("took", job.completed_at && took(job.started_at, job.completed_at)),
];

const originCells = job => [
  cell("on", filterLink(job, "runner")), cell("context", filterLink(job, "context_id")), cell("caller", filterLink(job, "caller_id")),
  cell("", ago(job.created_at)),
];

function groupCells({job, group, totals, closing}, filters) {
  const {bar, words, total} = progressOf(totals);
  if (total <= 1 && !closing) return jobCells(job);
  const link = closing ? jobLink(group) : h("a", {class: "id", href: address("jobs", {...filters, context_id: group})}, group);
  const kind = job.run ? ["run of ", templateLink(job.run.template)] : /^\d+$/.test(memberName(job.id, group)) ? "array" : "pipeline";
  const status = closing?.completed_at ? closing.status : GROUP_STATES.find(name => totals.counts[name]) ?? job.status;
  return [
    cell("", h("span", {class: "line", title: group}, link)),
    h("td", {class: "command"}, h("span", {class: "line"}, kind, " ", h("small", {}, words)), bar), cell("", state(status)),
    ...originCells({...job, context_id: group}), cell("took", closing?.completed_at && took(closing.created_at, closing.completed_at)),
  ];
}
