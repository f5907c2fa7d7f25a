// Shows what `cluster.attention` lists.

import {connection} from "./connection.js";
import {h} from "./dom.js";
import {ago, jobAddress, runnerAddress, scheduleAddress, serviceAddress} from "./format.js";
import {address} from "./route.js";

/** The overview itself shows nodes and webhooks. */
const ADDRESSES = {
  job: jobAddress, schedule: scheduleAddress, service: serviceAddress,
  runner: name => name ? runnerAddress(name) : "#/runners", failures: runner => address("jobs", {runner}),
};

/** Returns the items, the worst first, and then the notes, each with the `href` to look at if there is one. */
export async function loadProblems(params = {}) {
  const {items, omitted, notes = []} = await connection.call("cluster.attention", params);
  const link = item => ({...item, href: ADDRESSES[item.see.type]?.(item.see.name)});
  const rest = omitted ? [{kind: "omitted", text: `${omitted} more are not listed`}] : [];
  return [...items.map(link), ...rest, ...notes.map(note => ({...link(note), isNote: true}))];
}

export const problemItem = ({text, detail, since, href, severity}) => h("li", {class: severity === "critical" && "severe"},
  h("strong", {}, href ? h("a", {href}, text) : text), " ", ago(since), h("div", {}, detail));
