// The form fields for the resources and node labels that a runner or a job needs.

import {field} from "./dialog.js";
import {h} from "./dom.js";

export const labels = [words => words.join(", "), text => text.split(/[\s,]+/).filter(Boolean)];

const exactSize = bytes => bytes % 2 ** 30 === 0 ? `${bytes / 2 ** 30}GiB` : bytes % 2 ** 20 === 0 ? `${bytes / 2 ** 20}MiB` : bytes;

export const resourcesText = resources =>
  Object.entries(resources ?? {}).map(([name, amount]) => `${name}=${name === "memory" ? exactSize(amount) : amount}`).join(", ");

export const readResources = text => Object.fromEntries(labels[1](text).map(pair => pair.split("="))
  .map(([name, amount]) => [name, Number.isFinite(Number(amount)) ? Number(amount) : amount]));

export const labelField = (words, name, settings, hint) => field(words, h("input", {
  name, value: labels[0](settings[name] ?? []), autocomplete: "off", title: "labels such as gpu, !spot or arch=arm64",
}), hint);

export const resourceField = (words, name, settings, hint) => field(words, h("input", {
  name, value: resourcesText(settings[name]), autocomplete: "off",
  pattern: String.raw`\s*([^\s,=]+=[^\s,=]+([\s,]+|$))*`, title: "name=amount, separated by commas",
}), hint);

export const needFields = job => [
  resourceField("Resources", "resources", job, "For example cpus=4, memory=8GiB, gpus=1."),
  labelField("Required node labels", "require", job, "Separated by commas, for example gpu, node=n2."),
  field("Directory", h("input", {name: "directory", value: job.directory, autocomplete: "off"}),
    "An absolute path on the node. Leave empty for a new, empty directory."),
];

/** What `needFields` say; an empty field has an empty value. */
export const readNeeds = data => ({
  resources: data.get("resources") && readResources(data.get("resources")),
  require: data.get("require") && data.get("require").split(",").map(term => term.trim()).filter(Boolean),
  directory: data.get("directory"),
});
