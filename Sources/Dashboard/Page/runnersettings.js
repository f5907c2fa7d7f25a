// The dialogs for a runner's settings, which override its configuration at run time, and for those of new runners.

import {perform} from "./actions.js";
import {connection} from "./connection.js";
import {ask, field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {applyWarning} from "./format.js";
import {labelField, labels, readResources, resourceField, resourcesText} from "./needs.js";
import {conditionsText, readConditions, retryFields} from "./options.js";

const rateText = rate => rate ? `${rate.starts}/${rate.seconds}` : "";

function readRate(text) {
  const [starts, seconds] = text.split("/").map(Number);
  return {starts, seconds};
}

/** How settings that are no numbers are written in a field, and read from it. */
const TEXTS = {
  retry_on: [conditionsText, readConditions], rate: [rateText, readRate], require: labels, prefer: labels,
  resources: [resourcesText, readResources], max_resources: [resourcesText, readResources],
};

/** Asks for changes, and carries them out. Answers whether there were any. */
export async function changeSettings(name, owner) {
  let settings;
  try {
    settings = await connection.call("runner.get", [name]);
  } catch (error) {
    notify(error.message, true);
    return false;
  }
  const answer = await ask(`Settings for ${name}`, {
    text: "Changes apply immediately and survive restarts. Empty fields use the configured value.",
    fields: [
      owner && h("p", {class: "warning"}, applyWarning(owner)),
      field("Concurrency",
        h("input", {name: "concurrency", type: "number", min: 1, max: 10000, value: settings.concurrency})),
      field("Rate limit", h("input", {
        name: "rate", value: rateText(settings.rate), autocomplete: "off", pattern: String.raw`\s*\d+\s*/\s*\d+(\.\d+)?\s*`,
        title: "starts/seconds, such as 10/60",
      }), "For example, 10/60 allows 10 starts per 60 seconds."),
      retryFields(settings),
      field("Timeout (seconds)", h("input", {
        name: "default_timeout_seconds", type: "number", min: 0, max: 31536000, step: "any",
        value: settings.default_timeout_seconds,
      }), "For jobs that set no timeout. 0 means no limit."),
      resourceField("Resources of each job", "resources", settings, "For example cpus=4, memory=8GiB, gpus=1."),
      resourceField("Maximum resources of a job", "max_resources", settings, "What a job may ask for beyond those."),
      labelField("Required node labels", "require", settings, "For example gpu, !spot or arch=arm64."),
      labelField("Preferred node labels", "prefer", settings),
    ],
    action: "Save", other: "Reset",
  });
  if (!answer) return false;
  if (answer === "other") return reset(name, settings);
  const changes = changesOf(answer, settings);
  if (!Object.keys(changes).length) return false;
  return perform("runner.update", {name, ...changes},
    ({warnings = []}) => [`${name} updated.`, ...warnings.map(text => `Warning: ${text}.`)].join(" "));
}

async function reset(name, {release, next_release: next}) {
  const question = {text: "This also removes its code and variables, and restarts its services without them.", action: "Reset", danger: true};
  if ((release || next) && !await ask(`Reset ${name}?`, question)) return false;
  return perform("runner.update", {name, reset: true}, `${name} reset to its configured settings.`);
}

const WORKERS = {
  "": "Not set", local: "On the owner", cluster: "On all nodes", remote: "On remote workers", both: "On workers and the owner",
};

/** Asks for the defaults of new runners, and sets them. */
export async function changeDefaults() {
  const defaults = await connection.call("runner.defaults").catch(error => notify(error.message, true));
  if (!defaults) return;
  const options = Object.entries(WORKERS).map(([value, words]) =>
    h("option", {value, selected: value === (defaults.workers ?? "")}, words));
  const answer = await ask("Defaults for new runners", {
    text: "Existing runners keep their settings.",
    fields: [
      defaults.owner && h("p", {class: "warning"}, applyWarning(defaults.owner)),
      field("Jobs run", h("select", {name: "workers"}, options)),
      field("Concurrency", h("input", {name: "concurrency", type: "number", min: 1, max: 10000, value: defaults.concurrency ?? ""})),
    ],
    action: "Save",
  });
  if (!answer) return;
  const params = {workers: answer.workers || null, concurrency: Number(answer.concurrency) || null};
  await perform("runner.set_defaults", params, "Defaults saved.");
}

/** Returns only the changed settings, so that the others keep following the configuration. */
function changesOf(answer, settings) {
  const changes = {};
  for (const [name, text] of Object.entries(answer)) {
    const [write, read] = TEXTS[name] ?? [String, Number];
    if (text === (settings[name] == null ? "" : write(settings[name]))) continue;
    changes[name] = text.trim() === "" ? null : read(text);
  }
  return changes;
}
