// Templates: the list, and one template with a form to run it and its recent runs.

import {connection} from "./connection.js";
import {dismissErrors, field, notify} from "./dialog.js";
import {cell, h, showList, table} from "./dom.js";
import {ago, command, firstLine, jobAddress, jobLink, ownerNote, state, templateLink, took} from "./format.js";
import {onSubmit} from "./jobfields.js";
import {Listing} from "./listing.js";
import {parameterFields, parametersText, readParameters} from "./parameters.js";
import {keepFresh, PROMPTLY, REGULARLY} from "./refresh.js";
import {address} from "./route.js";
import {session} from "./session.js";

const RUNS = 20;

export function show(main, {name, query}, signal, report) {
  if (name) showOne(main, name, query.get("copy"), signal, report); else showAll(main, query, signal, report);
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

/** @param copied the ID of the run whose parameters fill the form. */
function showOne(main, name, copied, signal, report) {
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
    showRuns(recent, name, signal, report);
    return "final";
  }, signal, report);
}

function runForm(template, given) {
  const {name} = template;
  const random = Array.from(crypto.getRandomValues(new Uint8Array(5)), byte => byte.toString(16).padStart(2, "0")).join("");
  const form = h("form", {class: "job", "aria-label": "Run"},
    h("div", {class: "pairs"}, parameterFields(template, given),
      field("Run ID", h("input", {name: "id", required: true, value: `${name}:${random}`, autocomplete: "off"}),
        "Submitting the same ID twice runs the template once.")),
    h("div", {class: "actions"}, h("button", {class: "primary"}, "Run"),
      h("a", {class: "button", href: address("newschedule", {template: name})}, "Schedule …")));
  return onSubmit(form, async data => {
    dismissErrors();
    try {
      const {id} = await connection.call("template.run", {
        name, id: data.get("id"), params: readParameters(data, template), caller_id: session.holder.caller_id ?? "dashboard",
      });
      location.hash = jobAddress(id);
      return true;
    } catch (error) {
      notify(error.message, true);
      return false;
    }
  });
}

function showRuns(parent, name, signal, report) {
  const none = h("p", {class: "none", hidden: true}, "No runs yet.");
  const gaps = h("p", {class: "problem", hidden: true});
  const list = table("Recent runs", ["Run", "Parameters", "State", "Caller", "Created", "Duration"]);
  parent.append(h("h2", {}, "Recent runs"), gaps, none, list);
  keepFresh(async () => {
    const {runs, unreachable = []} = await connection.call("template.runs", {name, limit: RUNS});
    none.hidden = runs.length > 0;
    list.hidden = !runs.length;
    gaps.hidden = !unreachable.length;
    gaps.textContent = `This list omits runs on unreachable nodes: ${unreachable.join(", ")}.`;
    showList(list.tBodies[0], runs, run => run.id, runRow);
  }, signal, report, PROMPTLY);
}

const runRow = run => h("tr", {},
  cell("", jobLink(run.id)), command(parametersText(run.params)),
  cell("", state(run.status), run.error && h("small", {class: "note"}, firstLine(run.error))),
  cell("caller", run.caller_id || null), cell("", ago(run.created_at)),
  cell("took", run.completed_at && took(run.created_at, run.completed_at)));

const describeStep = ([name, {payload, ...fields}]) => h("details", {}, h("summary", {}, name),
  h("dl", {}, Object.entries(fields).map(([key, value]) =>
    h("div", {}, h("dt", {}, key), h("dd", {}, typeof value === "string" ? value : JSON.stringify(value))))),
  h("pre", {role: "group", tabindex: "0", "aria-label": `Payload of ${name}`}, payload));
