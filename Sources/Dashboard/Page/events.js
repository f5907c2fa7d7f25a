// The live event view, and the rendering of one event.

import {field} from "./dialog.js";
import {h, showList} from "./dom.js";
import {follow} from "./feed.js";
import {ago, firstLine, isSkip, jobLink} from "./format.js";
import {address} from "./route.js";

const SHOWN = 200;
const kinds = [
  "created", "queued", "started", "requeued", "retrying", "unstarted", "completed", "failed", "timeout", "moved", "deleted",
];

const words = {
  "job.created": "was created", "job.queued": "was queued", "job.started": "started", "job.requeued": "was requeued",
  "job.retrying": "failed and will be retried",
  "job.unstarted": "could not start yet", "job.completed": "completed", "job.failed": "failed", "job.timeout": "timed out",
  "job.moved": "moved", "job.deleted": "was deleted",
};

const clusterWords = {
  "node.joined": ({node}) => `${node} joined the cluster`, "node.failed": ({node}) => `${node} failed`,
  "node.suspect": ({node}) => `${node} is suspected to have failed`,
  "node.left": ({node}) => `${node} left`, "node.draining": ({node}) => `${node} is drained`,
  "runner.registered": ({runner, node}) => `${runner} was registered on ${node}`,
  "runner.removed": ({runner}) => `${runner} was removed`, "runner.started": ({runner}) => `${runner} was started`,
  "runner.stopped": ({runner}) => `${runner} was stopped`,
  "runner.moved": ({runner, from, node}) => `${runner} moved ${from ? `from ${from} ` : ""}to ${node}`,
  "schedule.failing": ({schedule}) => `schedule ${schedule} is failing:`,
  "schedule.recovered": ({schedule}) => `schedule ${schedule} recovered`,
  ...Object.fromEntries(["paused", "resumed", "updated"].map(
    what => [`runner.${what}`, ({runner}) => `${runner} was ${what}`])),
  ...Object.fromEntries(["created", "paused", "resumed", "updated", "deleted"].map(
    what => [`schedule.${what}`, ({schedule}) => `schedule ${schedule} was ${what}`])),
};

/** One event as an item of a list. */
export const describe = event => event.job ? (isSkip(event) ? describeSkip : describeJob)(event) : h("li", {class: event.event.replace(".", " ")},
  ago(event.at), ` ${clusterWords[event.event]?.(event) ?? event.event}`, event.reason && ` ${firstLine(event.reason)}`);

const describeSkip = ({at, job, reason}) => h("li", {}, ago(at), " ", jobLink(job), ` ${firstLine(reason)}`);

const describeJob = event => h("li", {class: event.event.replace(".", " ")},
  ago(event.at), " ", jobLink(event.job), ` ${words[event.event] ?? event.event}`,
  // Other events name the owner of the queue, which may not have executed the job.
  event.event === "job.started" && ` on ${event.node}`, event.event === "job.moved" && ` to ${event.node}`,
  event.reason && h("span", {class: "reason", title: event.reason}, ` ${firstLine(event.reason)}`));

export function show(main, {query}, signal) {
  const kind = query.get("kind");
  const runner = query.get("runner");
  const list = h("ol", {class: "events", "aria-label": "Events, newest first"});
  const none = h("p", {class: "none"}, "No matching events yet. New events appear automatically.");
  const form = h("form", {
    class: "filters", onsubmit: event => event.preventDefault(),
    onchange: () => { location.hash = address("events", Object.fromEntries(new FormData(form))); },
  },
  field("Event", h("select", {name: "kind"}, h("option", {value: ""}, "all"),
    kinds.map(name => h("option", {selected: name === kind}, name)))),
  field("Runner", h("input", {name: "runner", value: runner ?? ""})));
  main.append(h("h1", {}, "Events"), form, none, list);

  let events = [];
  const filter = {...(kind && {kinds: [`job.${kind}`]}), ...(runner && {runner})};
  follow(filter, SHOWN, signal, news => {
    events = [...news.toReversed(), ...events].slice(0, SHOWN);
    none.hidden = events.length > 0;
    showList(list, events, event => JSON.stringify(event), describe);
  });
}
