// Routing by URL fragment: `#/view/name?filter=value`. Filters are in the URL so that links can be shared.

import {h, showList} from "./dom.js";

/** The view, the name that follows it, if any, and the filters. */
export function currentRoute() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const [view, name] = path.split("/");
  return {view: view || "overview", name: name && decode(name), query: new URLSearchParams(query)};
}

/** A name that was pasted into the address bar may contain a bare "%". */
function decode(name) {
  try { return decodeURIComponent(name); } catch { return name; }
}

/** An address in the page; empty filters are left out. */
export function address(view, filters = {}) {
  const query = new URLSearchParams(Object.entries(filters).filter(([, value]) => value));
  return `#/${view}${query.size ? `?${query}` : ""}`;
}

/** Puts the filters of the current view into the URL, without showing the view again. */
export const replaceFilters = filters =>
  history.replaceState(null, "", address(location.hash.replace(/^#\/?/, "").split("?")[0], filters));

const PAGE = 50;

/** Returns the page of `items` that the URL selects, and the pagination links for `showLinks`. */
export function pageOf(items, view, query) {
  const last = Math.max(0, Math.ceil(items.length / PAGE) - 1);
  const page = Math.min(last, Number(query.get("page")) || 0);
  const first = page * PAGE;
  const link = (text, to) => ({text, href: address(view, {...Object.fromEntries(query), page: to ? String(to) : ""})});
  const links = last > 0 && [
    page > 0 && link("Previous", page - 1),
    {text: `${first + 1} to ${Math.min(items.length, first + PAGE)} of ${items.length}`},
    page < last && link("Next", page + 1),
  ];
  return {items: items.slice(first, first + PAGE), links: links || []};
}

/** Shows links between pages in `nav`; an item without an address is a text. */
export const showLinks = (nav, links) => showList(nav, links.filter(Boolean), link => link.text, ({text, href}) =>
  href ? h("a", {href}, text) : h("span", {}, text));
