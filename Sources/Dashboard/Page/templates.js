// Templates: the list, and one template with a form to run it and its recent runs.

import {connection} from "./connection.js";
import {dismissErrors, field, notify} from "./dialog.js";
import {cell, h, showList, table} from "./dom.js";
import {ago, command, firstLine, jobAddress, jobLink, ownerNote, scheduledTime, state, templateLink, took} from "./format.js";
import {onSubmit} from "./jobfields.js";
import {Listing} from "./listing.js";
import {parameterFields, parametersText, readParameters} from "./parameters.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address, replaceFilters} from "./route.js";
import {session} from "./session.js";

const [RUNS, MATCHING_RUNS] = [20, 200];

export function show(main, {name, query}, signal, report) {
  if (name) showOne(main, name, query, signal, report); else showAll(main, query, signal, report);
}

function showAll(main, query, signal, report) {
  const list = new Listing("Templates", query, {
    view: "templates", row, empty: "No templates yet. To store a job or a pipeline, use: hero-supervisor apply",
    columns: [
      ["Template", "name", ({name}) => name], "Description", "Parameters", ["Steps", "steps", template => template.step_count || 1],
      ["Runners", "runners", ({runners}) => runners.join()],
    ],
    texts: ({name, description, params, runners, owner}) => [name, description, Object.keys(params), runners, owner],
  });
  main.append(h("h1", {}, "Templates"), list.form, list.element);
  keepFresh(async () => list.show((await connection.call("template.list", {})).templates), signal, report, REGULARLY);
}

const row = template => h("tr", {},
  h("th", {scope: "row"}, templateLink(template.name), ownerNote(template)), cell("", template.description),
  cell("parameters", Object.keys(template.params).join(", ") || null), cell("steps", template.step_count || 1),
  cell("on", template.runners.map(runner => [h("a", {href: address("jobs", {runner})}, runner), " "])));

/** @param query its `copy` is the run that fills the form, and its `param` and `value` filter the runs. */
function showOne(main, name, query, signal, report) {
  const copied = query.get("copy");
  const [head, recent, definition] = [h("div"), h("div"), h("div")];
  main.append(h("h1", {}, name), head, recent, definition);
  keepFresh(async () => {
    // Drawing the form again would discard what the user has typed.
    if (head.firstChild) return "final";
    const [template, former] = await Promise.all([
      connection.call("template.get", {name}), copied && connection.call("job.get", [copied]),
    ]);
    head.append(h("p", {class: "summary"}, template.description, ownerNote(template)),
      session.may("template.run") ? runForm(template, former?.env_vars) : "");
    definition.append(h("h2", {}, "Definition"), ...Object.entries(template.steps ?? {job: template.job}).map(describeStep));
    showRuns(recent, template, query, signal, report);
    return "final";
  }, signal, report);
}

function runForm(template, given) {
  const {name} = template;
  const random = Array.from(crypto.getRandomValues(new Uint8Array(5)), byte => byte.toString(16).padStart(2, "0")).join("");
  const form = h("form", {class: "job", "aria-label": "Run"},
    h("div", {class: "pairs"}, parameterFields(template, given),
      field("Run ID", h("input", {name: "id", required: true, value: `${name}:${random}`, autocomplete: "off"}),
        "Submitting the same ID twice runs the template once."),
      field("Scheduled time", h("input", {name: "scheduled_at", value: given?.HERO_SCHEDULED_AT, autocomplete: "off"}),
        "Optional. Sets HERO_DATE and HERO_SCHEDULED_AT. A date means midnight UTC.")),
    h("div", {class: "actions"}, h("button", {class: "primary"}, "Run"),
      h("a", {class: "button", href: address("newschedule", {template: name})}, "Schedule …")));
  return onSubmit(form, async data => {
    dismissErrors();
    const time = data.get("scheduled_at").trim().replace(/^\d{4}-\d\d-\d\d$/, "$&T00:00:00Z");
    try {
      const {id} = await connection.call("template.run", {
        name, id: data.get("id"), params: readParameters(data, template), caller_id: session.holder.caller_id ?? "dashboard",
        scheduled_at: time || undefined,
      });
      location.hash = jobAddress(id);
      return true;
    } catch (error) {
      notify(error.message, true);
      return false;
    }
  });
}

function showRuns(parent, {name, params}, query, signal, report) {
  const none = h("p", {class: "none", role: "status", hidden: true});
  const gaps = h("p", {class: "problem", hidden: true});
  const list = table("Recent runs", ["Run", "Scheduled for", "Parameters", "State", "Caller", "Created", "Duration"]);
  list.className = "template-runs";
  let filter = {param: query.get("param"), value: query.get("value")};
  const form = filterForm(Object.keys(params), filter, chosen => {
    filter = chosen;
    replaceFilters({copy: query.get("copy"), ...(filter.value && filter)});
    refresh();
  });
  parent.append(h("h2", {}, "Recent runs"), form, gaps, list, none);
  const refresh = keepFresh(async () => {
    const wanted = filter.param && filter.value ? {[filter.param]: filter.value} : undefined;
    const {runs, unreachable = []} = await connection.call("template.runs", {name, params: wanted, limit: wanted ? MATCHING_RUNS : RUNS});
    none.hidden = runs.length > 0 && runs.length < MATCHING_RUNS;
    none.textContent = runs.length ? `Only the latest ${MATCHING_RUNS} matching runs are listed.`
      : wanted ? `No runs with ${parametersText(wanted)}.` : "No runs yet.";
    list.hidden = !runs.length;
    gaps.hidden = !unreachable.length;
    gaps.textContent = `This list omits runs on unreachable nodes: ${unreachable.join(", ")}.`;
    showList(list.tBodies[0], runs, run => run.id, runRow);
    // For a rare value, the node reads all runs of the template.
    return wanted && !unreachable.length && runs.every(run => run.completed_at) && "final";
  }, signal, report, PROMPTLY);
}

function filterForm(names, {param, value}, apply) {
  const form = h("form", {class: "filters", role: "search", hidden: !names.length, onsubmit: event => {
    event.preventDefault();
    apply(Object.fromEntries(new FormData(form)));
  }},
  field("Parameter", h("select", {name: "param"}, names.map(name => h("option", {selected: name === param}, name)))),
  field("Exact value", h("input", {name: "value", type: "search", value, autocomplete: "off"})), h("button", {}, "Find runs"));
  return form;
}

const runRow = run => h("tr", {},
  cell("", jobLink(run.id)), cell("for", run.scheduled_at && scheduledTime(run.scheduled_at)),
  command(parametersText(run.params)),
  cell("", state(run.status), run.error && h("small", {class: "note"}, firstLine(run.error))),
  cell("caller", run.caller_id || null), cell("", ago(run.created_at)),
  cell("took", run.completed_at && took(run.created_at, run.completed_at)));

const describeStep = ([name, {payload, ...fields}]) => h("details", {}, h("summary", {}, name),
  h("dl", {}, Object.entries(fields).map(([key, value]) =>
    h("div", {}, h("dt", {}, key), h("dd", {}, typeof value === "string" ? value : JSON.stringify(value))))),
  h("pre", {role: "group", tabindex: "0", "aria-label": `Payload of ${name}`}, payload));
