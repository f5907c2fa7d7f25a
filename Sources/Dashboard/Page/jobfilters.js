// The filters of the job list: in the URL, in a form, and as parameters of the API.

import {field} from "./dialog.js";
import {h} from "./dom.js";
import {localTime} from "./format.js";
import {address} from "./route.js";

const BOUNDS = {created_from: "From", created_before: "Before"};
const NAMES = ["search", "status", "runner", "context_id", "caller_id", "last", "each", ...Object.keys(BOUNDS)];
const RANGES = new Map([
  ["15m", ["last 15 minutes", 900]], ["1h", ["last hour", 3600]], ["24h", ["last 24 hours", 86400]], ["7d", ["last 7 days", 604800]],
]);

export const readFilters = query => Object.fromEntries(NAMES.map(name => [name, query.get(name)]).filter(([, value]) => value));

/** The parameters of `jobs.query`, with a relative range counted from now. */
export function parametersOf({last, ...filters}) {
  delete filters.each;
  if (!last) return filters;
  if (!RANGES.has(last)) throw new Error(`Unknown time range "${last}"; use ${[...RANGES.keys()].join(", ")}.`);
  return {...filters, created_from: new Date(Date.now() - RANGES.get(last)[1] * 1000).toISOString()};
}

/** @param refresh is called if the form is submitted unchanged. */
export function filterForm(filters, refresh) {
  const text = (label, name, more) => field(label, h("input", {name, value: filters[name], autocomplete: "off", ...more}));
  const bounds = Object.entries(BOUNDS).map(([name, label]) =>
    text(label, name, {type: "datetime-local", value: localTime(filters[name])}));
  const isCustom = () => range.value === "custom";
  const showBounds = () => { for (const bound of bounds) bound.hidden = bound.control.disabled = !isCustom(); };
  const range = h("select", {name: "last", onchange: () => {
    showBounds();
    if (!isCustom()) form.requestSubmit();
  }},
  h("option", {value: ""}, "any time"), [...RANGES].map(([value, [label]]) => h("option", {value}, label)),
  h("option", {value: "custom"}, "between …"));
  range.value = filters.last ?? (filters.created_from || filters.created_before ? "custom" : "");
  showBounds();
  const form = h("form", {class: "filters", role: "search", onsubmit: event => {
    event.preventDefault();
    const chosen = {status: filters.status, each: filters.each, ...Object.fromEntries(new FormData(form)), ...(isCustom() && {last: ""})};
    // In UTC, so that a shared link means the same in every time zone.
    for (const name of Object.keys(BOUNDS)) chosen[name] &&= new Date(chosen[name]).toISOString();
    const target = address("jobs", chosen);
    if (target === location.hash) refresh(); else location.hash = target;
  }},
  text("Search", "search", {type: "search", placeholder: "ID, command or error (case-sensitive)"}),
  text("Runner", "runner"), text("Context", "context_id"), text("Caller", "caller_id"), field("Created", range), bounds,
  h("button", {name: "apply"}, "Apply"));
  return form;
}
