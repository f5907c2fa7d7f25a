// A template's parameters: as the fields of a form, and in lists.

import {field} from "./dialog.js";
import {h} from "./dom.js";

/** Keeps a parameter apart from the form's other fields. */
const controlName = name => `param-${name}`;

/** The node checks the patterns, since a browser reads them differently. */
export function parameterFields({params}, given = {}) {
  return Object.entries(params).map(([name, {description, choices, pattern, default: standard}]) => {
    const value = Object.hasOwn(given, name) ? given[name] : standard;
    const attributes = {name: controlName(name), required: value === undefined, autocomplete: "off", spellcheck: "false"};
    const hint = [description, pattern && `Pattern: ${pattern}`].filter(Boolean).join(" · ");
    return field(standard === undefined ? `${name} (required)` : name, control(attributes, value, choices), hint);
  });
}

function control(attributes, value, choices) {
  if (choices) {
    const isChosen = choices.includes(value);
    return h("select", {...attributes, required: !isChosen}, !isChosen && h("option", {value: ""}, "Choose …"),
      choices.map(choice => h("option", {value: choice, selected: choice === value}, choice)));
  }
  // An input drops line breaks.
  return value?.includes("\n") ? h("textarea", {...attributes, rows: 4}, value) : h("input", {...attributes, value});
}

/** Omits untouched defaults, so that a schedule keeps following them. */
export const readParameters = (data, {params}, given = {}) => Object.fromEntries(Object.keys(params)
  .map(name => [name, data.get(controlName(name))])
  .filter(([name, value]) => value !== params[name].default || Object.hasOwn(given, name)));

export const parametersText = (values = {}) => Object.entries(values).map(([name, value]) => `${name}=${value}`).join(" ");

/** The variables of a run's closing job, without those that the node adds for its scheduled time. */
export const withoutDate = (variables = {}) =>
  Object.fromEntries(Object.entries(variables).filter(([name]) => !["HERO_DATE", "HERO_SCHEDULED_AT"].includes(name)));
