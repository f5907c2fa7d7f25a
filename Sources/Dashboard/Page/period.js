// The choice of a period in a form: a range that ends now, or two times.

import {field} from "./dialog.js";
import {h} from "./dom.js";
import {localTime} from "./format.js";

const RANGES = new Map([
  ["15m", ["last 15 minutes", 900]], ["1h", ["last hour", 3600]], ["24h", ["last 24 hours", 86400]], ["7d", ["last 7 days", 604800]],
]);

/** When a range such as `24h` begins. */
export function startOf(last) {
  if (!RANGES.has(last)) throw new Error(`Unknown time range "${last}"; use ${[...RANGES.keys()].join(", ")}.`);
  return new Date(Date.now() - RANGES.get(last)[1] * 1000);
}

/**
 * Returns the `fields`, which submit their form when a range is chosen, and `read`, which returns their values for the URL.
 * @param others the labels of the choices before the ranges, by their value of `last`.
 * @param bounds the labels of the two times, by their names.
 */
export function periodFields(label, others, bounds, filters) {
  const times = Object.entries(bounds).map(([name, title]) =>
    field(title, h("input", {name, type: "datetime-local", value: filters[name] && localTime(filters[name]), max: "9999-12-31T23:59"})));
  const isCustom = () => range.value === "custom";
  const showTimes = () => { for (const time of times) time.hidden = time.control.disabled = !isCustom(); };
  const choices = [...Object.entries(others), ...[...RANGES].map(([value, [title]]) => [value, title]), ["custom", "between …"]];
  const range = h("select", {name: "last", onchange: () => {
    showTimes();
    if (!isCustom()) range.form.requestSubmit();
  }}, choices.map(([value, title]) => h("option", {value}, title)));
  range.value = filters.last || (Object.keys(bounds).some(name => filters[name]) ? "custom" : "");
  showTimes();
  // In UTC, so that a shared link means the same in every time zone.
  const readTime = ({control: {name, value}}) => [name, value && new Date(value).toISOString()];
  return {
    fields: [field(label, range), times],
    read: () => isCustom() ? {last: "", ...Object.fromEntries(times.map(readTime))} : {last: range.value},
  };
}
