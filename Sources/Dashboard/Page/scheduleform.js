// Creates or edits a schedule.

import {connection} from "./connection.js";
import {field, notify} from "./dialog.js";
import {h} from "./dom.js";
import {applyWarning, templateLink} from "./format.js";
import {jobFields, onSubmit, readJob} from "./jobfields.js";
import {parameterFields, readParameters} from "./parameters.js";

/** What becomes of a firing while the job before has not ended. */
const OVERLAPS = {
  queue: "Wait for it (default)", skip: "Skip this run", replace: "Stop and replace it", allow: "Run concurrently",
};

const BLANK = {overlap: "queue", job: {caller_id: ""}};

export async function show(main, {name, query}, signal, report) {
  main.append(h("h1", {}, name ? `Edit ${name}` : "New schedule"));
  try {
    const [runners, schedule] = await Promise.all([
      connection.call("list_runners"), name ? connection.call("schedule.get", {name}) : {...BLANK, template: query.get("template")},
    ]);
    const template = schedule.template && await connection.call("template.get", {name: schedule.template});
    if (!signal.aborted) main.append(scheduleForm(runners, schedule, template));
  } catch (error) {
    report(error);
  }
}

function scheduleForm(runners, schedule, template) {
  const cron = h("input", {name: "cron", required: true, autocomplete: "off", value: schedule.cron ?? "0 3 * * *"});
  const zone = h("input", {
    name: "time_zone", required: true, list: "zones",
    value: schedule.time_zone ?? (Intl.DateTimeFormat().resolvedOptions().timeZone || "UTC"),
  });
  const seconds = h("input", {
    name: "every_seconds", type: "number", required: true, min: 1, max: 31536000, value: schedule.every_seconds ?? 3600,
  });
  const byCron = [
    field("Cron expression", cron, "Minute, hour, day, month, day of week; or a shortcut such as @hourly or @daily."),
    field("Time zone", zone),
  ];
  const byInterval = [field("Interval (seconds)", seconds)];
  // What is disabled is neither checked nor sent.
  const choose = () => {
    const isCron = kind.value === "cron";
    for (const element of byCron) element.hidden = !isCron;
    for (const element of byInterval) element.hidden = isCron;
    cron.disabled = zone.disabled = !isCron;
    seconds.disabled = isCron;
  };
  const kind = h("select", {name: "kind", onchange: choose},
    h("option", {value: "cron"}, "Cron"), h("option", {value: "every", selected: "every_seconds" in schedule}, "Fixed interval"));
  choose();
  return onSubmit(h("form", {class: "job"},
    schedule.source === "config" &&
      h("p", {class: "warning"}, "This schedule is defined in the configuration. The next node start reverts changes made here."),
    schedule.owner && h("p", {class: "warning"}, applyWarning(schedule.owner)),
    !schedule.name && !template &&
      h("p", {class: "none"}, "To schedule a stored job or pipeline, start from its ", h("a", {href: "#/templates"}, "template"), "."),
    !schedule.name && field("Name", h("input", {name: "name", required: true, maxlength: 128, autocomplete: "off"}),
      "Job IDs consist of this name and the scheduled time."),
    h("fieldset", {class: "pairs"}, h("legend", {}, "Timing"), field("Type", kind), byCron, byInterval,
      field("If the previous job has not finished", h("select", {name: "overlap"},
        Object.entries(OVERLAPS).map(([value, text]) => h("option", {value, selected: value === schedule.overlap}, text)))),
      field("Warn after (seconds)",
        h("input", {name: "warn_after_seconds", type: "number", min: 0, max: 31536000, value: schedule.warn_after_seconds}),
        "Reports a run that takes longer, without stopping it. Leave empty for no warning."),
      h("datalist", {id: "zones"}, Intl.supportedValuesOf("timeZone").map(value => h("option", {value})))),
    template
      ? h("fieldset", {class: "pairs"}, h("legend", {}, "Template ", templateLink(template.name)), parameterFields(template, schedule.params))
      : jobFields(schedule.job, runners),
    h("p", {class: "buttons"}, h("button", {class: "primary"}, schedule.name ? "Save" : "Create"))), data => save(data, schedule, template));
}

function readWork(data, schedule, template) {
  if (template) return {template: template.name, params: readParameters(data, template, schedule.params)};
  const {caller_id: caller, ...job} = readJob(data, schedule.job);
  return {job: {...job, ...(caller && {caller_id: caller})}};
}

async function save(data, schedule, template) {
  const times = data.get("kind") === "cron"
    ? {cron: data.get("cron"), time_zone: data.get("time_zone")} : {every_seconds: Number(data.get("every_seconds"))};
  const warnAfter = Number(data.get("warn_after_seconds"));
  try {
    const {name, next} = await connection.call(schedule.name ? "schedule.update" : "schedule.create", {
      name: schedule.name ?? data.get("name"), ...times,
      ...(data.get("overlap") !== schedule.overlap && {overlap: data.get("overlap")}),
      ...(warnAfter !== (schedule.warn_after_seconds ?? 0) && {warn_after_seconds: warnAfter}),
      ...readWork(data, schedule, template),
    });
    location.hash = "#/schedules";
    notify(next.length ? `${name} runs next at ${new Date(next[0]).toLocaleString()}.` : `${name} has no upcoming runs.`);
    return true;
  } catch (error) {
    notify(error.message, true);
    return false;
  }
}
