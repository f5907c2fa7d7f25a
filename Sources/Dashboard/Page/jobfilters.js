// The filters of the job list: in the URL, in a form, and as parameters of the API.

import {field} from "./dialog.js";
import {h} from "./dom.js";
import {periodFields, startOf} from "./period.js";
import {address} from "./route.js";

const BOUNDS = {created_from: "From", created_before: "Before"};
const NAMES = ["search", "status", "runner", "context_id", "caller_id", "last", "each", ...Object.keys(BOUNDS)];

export const readFilters = query => Object.fromEntries(NAMES.map(name => [name, query.get(name)]).filter(([, value]) => value));

/** The parameters of `jobs.query`, with a relative range counted from now. */
export function parametersOf({last, ...filters}) {
  delete filters.each;
  return last ? {...filters, created_from: startOf(last).toISOString()} : filters;
}

/** @param refresh is called if the form is submitted unchanged. */
export function filterForm(filters, refresh) {
  const text = (label, name, more) => field(label, h("input", {name, value: filters[name], autocomplete: "off", ...more}));
  const period = periodFields("Created", {"": "any time"}, BOUNDS, filters);
  const form = h("form", {class: "filters", role: "search", onsubmit: event => {
    event.preventDefault();
    const target = address("jobs", {status: filters.status, each: filters.each, ...Object.fromEntries(new FormData(form)), ...period.read()});
    if (target === location.hash) refresh(); else location.hash = target;
  }},
  text("Search", "search", {type: "search", placeholder: "ID, command, error or PARAMETER=value (case-sensitive)"}),
  text("Runner", "runner"), text("Context", "context_id"), text("Caller", "caller_id"), period.fields,
  h("button", {name: "apply"}, "Apply"));
  return form;
}
