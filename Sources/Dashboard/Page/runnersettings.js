// The dialog for a runner's settings, which override its configuration at run time.

import {perform} from "./actions.js";
import {connection} from "./connection.js";
import {ask, field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {conditionsText, readConditions, retryFields} from "./options.js";

const rateText = rate => rate ? `${rate.starts}/${rate.seconds}` : "";

function readRate(text) {
  const [starts, seconds] = text.split("/").map(Number);
  return {starts, seconds};
}

const labels = [words => words.join(", "), text => text.split(/[\s,]+/).filter(Boolean)];

/** How settings that are no numbers are written in a field, and read from it. */
const TEXTS = {retry_on: [conditionsText, readConditions], rate: [rateText, readRate], require: labels, prefer: labels};

const labelField = (words, name, settings, hint) => field(words, h("input", {
  name, value: labels[0](settings[name] ?? []), autocomplete: "off", title: "labels such as gpu, !spot or arch=arm64",
}), hint);

/** Asks for changes, and carries them out. Answers whether there were any. */
export async function changeSettings(name) {
  let settings;
  try {
    settings = await connection.call("runner.get", [name]);
  } catch (error) {
    notify(error.message, true);
    return false;
  }
  const answer = await ask(`Settings of ${name}`, {
    text: "They hold at once, also after restarts. What is left empty is as configured.",
    fields: [
      field("Jobs at a time",
        h("input", {name: "concurrency", type: "number", min: 1, max: 10000, value: settings.concurrency})),
      field("Starts at most", h("input", {
        name: "rate", value: rateText(settings.rate), autocomplete: "off", pattern: String.raw`\s*\d+\s*/\s*\d+(\.\d+)?\s*`,
        title: "a number and seconds, such as 10/60",
      }), "So many in so many seconds, such as 10/60. Empty: no limit."),
      retryFields(settings),
      field("Time limit in seconds", h("input", {
        name: "default_timeout_seconds", type: "number", min: 0, max: 31536000, step: "any",
        value: settings.default_timeout_seconds,
      }), "For jobs without one of their own; 0 is none."),
      labelField("Only on nodes with", "require", settings, "Labels such as gpu, !spot or arch=arm64. Empty: any node."),
      labelField("Rather on nodes with", "prefer", settings),
    ],
    action: "Save", other: "All as configured",
  });
  if (!answer) return false;
  if (answer === "other") return perform("runner.update", {name, reset: true}, `${name} works as configured.`);
  const changes = changesOf(answer, settings);
  if (!Object.keys(changes).length) return false;
  return perform("runner.update", {name, ...changes}, `${name} has its new settings.`);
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
