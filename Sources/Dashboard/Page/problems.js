// Shows what `cluster.attention` lists.

import {connection, METHOD_NOT_FOUND} from "./connection.js";
import {h} from "./dom.js";
import {ago, jobAddress, scheduleAddress, serviceAddress} from "./format.js";

/** The overview itself shows nodes and webhooks. */
const ADDRESSES = {job: jobAddress, schedule: scheduleAddress, service: serviceAddress, runner: () => "#/runners"};

/** Returns the items, the worst first, each with the `href` to look at if there is one. */
export async function loadProblems(params = {}) {
  try {
    const {items, omitted} = await connection.call("cluster.attention", params);
    const linked = items.map(item => ({...item, href: ADDRESSES[item.see.type]?.(item.see.name)}));
    return omitted ? [...linked, {kind: "omitted", text: `${omitted} more are not listed`}] : linked;
  } catch (error) {
    if (error.code !== METHOD_NOT_FOUND) throw error;
    // During an upgrade, the page may fail over to an older member.
    return [{kind: "old_node", text: "This node is too old to list problems here", detail: "Open its own dashboard."}];
  }
}

export const problemItem = ({text, detail, since, href, severity}) => h("li", {class: severity === "critical" && "severe"},
  h("strong", {}, href ? h("a", {href}, text) : text), " ", ago(since), h("div", {}, detail));
