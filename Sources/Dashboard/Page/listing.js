// A table with a search, sortable columns and pages, all kept in the URL: `?search=backup&sort=-next&page=1`.

import {field} from "./dialog.js";
import {h, showList, table} from "./dom.js";
import {digits} from "./format.js";
import {pageOf, replaceFilters, showLinks} from "./route.js";

const NAMES = new Intl.Collator(undefined, {numeric: true});

/** Returns a sort value for states that puts those of `order` first. */
export const rankIn = order => name => name && (order.indexOf(name) + 1 || order.length + 1);

export const headingsOf = columns => columns.map(column => Array.isArray(column) ? column[0] : column);

/** Searches and sorts in the browser. Only rows are redrawn, so the controls keep their focus and text. */
export class Listing {
  form;
  element;
  #options;
  #query;
  #items;
  #sortable;
  #table;
  #order;
  #count = h("span", {class: "none", role: "status"}, "Loading …");
  #none = h("p", {class: "none", hidden: true});
  #pages = h("nav", {class: "pages", "aria-label": "Pages"});

  /**
   * @param options.view the name of the view, which is also the plural of its items.
   * @param options.columns each a heading, or `[heading, name in the URL, sort value of an item]`. The first is the default order.
   * @param options.texts returns the texts of an item in which to search.
   * @param options.row renders an item.
   * @param options.empty what to say if there are no items.
   * @param options.exact labels of further fields, by the name of the property that must equal them.
   * @param options.isUrgent selects the items that come first until the user chooses an order.
   */
  constructor(label, query, options) {
    const {view, columns, exact = {}} = this.#options = options;
    this.#query = new URLSearchParams(query);
    this.#table = table(label, headingsOf(columns));
    this.#table.className = view;
    this.#table.hidden = true;
    this.#sortable = columns.flatMap((column, index) => {
      if (!Array.isArray(column)) return [];
      const [title, name, valueOf] = column;
      const heading = this.#table.tHead.rows[0].cells[index];
      const onclick = () => this.#choose("sort", heading.ariaSort === "ascending" ? `-${name}` : name);
      heading.replaceChildren(h("button", {type: "button", onclick}, title));
      return {title, name, valueOf, heading};
    });
    // Narrow screens have no headings to select.
    this.#order = h("select", {name: "sort", onchange: () => this.#choose("sort", this.#order.value)},
      this.#sortable.map(({title, name}) => [h("option", {value: name}, `${title} ↑`), h("option", {value: `-${name}`}, `${title} ↓`)]));
    const fields = Object.entries({search: "Search", ...exact}).map(([name, title]) => field(title, h("input", {
      name, type: "search", value: query.get(name), autocomplete: "off", autocapitalize: "none",
      oninput: ({target}) => this.#choose(name, target.value),
    })));
    this.form = h("form", {class: "filters listing", role: "search", onsubmit: event => event.preventDefault()},
      fields, field("Sort by", this.#order), this.#count);
    this.element = h("div", {}, this.#none, this.#table, this.#pages);
  }

  show(items) {
    this.#items = items;
    this.#draw();
  }

  #choose(name, value) {
    this.#query.set(name, value);
    this.#query.delete("page");
    if (this.#items) this.#draw();
    replaceFilters(Object.fromEntries(this.#query));
  }

  #draw() {
    const {view, row, empty} = this.#options;
    const total = this.#items.length;
    const matching = this.#sort(this.#search());
    const page = pageOf(matching, view, this.#query);
    const count = matching.length < total ? `${digits(matching.length)} of ${digits(total)}` : total ? `${digits(total)} in all` : "";
    if (this.#count.textContent !== count) this.#count.textContent = count;
    this.#none.textContent = total ? `No matching ${view}.` : empty;
    this.#none.hidden = matching.length > 0;
    this.#table.hidden = !matching.length;
    showList(this.#table.tBodies[0], page.items, item => item.name, row);
    showLinks(this.#pages, page.links);
  }

  #search() {
    const {texts, exact = {}} = this.#options;
    const words = (this.#query.get("search") ?? "").toLowerCase().split(/\s+/);
    const required = [...this.#query].filter(([name, value]) => value && Object.hasOwn(exact, name));
    return this.#items.filter(item => {
      const text = texts(item).flat().join(" ").toLowerCase();
      return words.every(word => text.includes(word)) && required.every(([name, value]) => item[name] === value);
    });
  }

  /** Sorts in place, and marks the order in the controls. */
  #sort(items) {
    const wanted = this.#query.get("sort");
    const chosen = this.#sortable.find(({name}) => wanted === name || wanted === `-${name}`);
    const column = chosen ?? this.#sortable[0];
    const sign = chosen && wanted !== chosen.name ? -1 : 1;
    for (const {heading} of this.#sortable) heading.ariaSort = heading !== column.heading ? null : sign > 0 ? "ascending" : "descending";
    const value = chosen ? wanted : column.name;
    if (this.#order.value !== value) this.#order.value = value;
    const isUrgent = !chosen && this.#options.isUrgent || (() => false);
    return items.sort((a, b) =>
      isUrgent(b) - isUrgent(a) || compare(column.valueOf(a), column.valueOf(b), sign) || NAMES.compare(a.name, b.name));
  }
}

/** Items without a value come last in both directions. */
function compare(a, b, sign) {
  if (a === undefined || b === undefined) return (a === undefined) - (b === undefined);
  return sign * (typeof a === "string" ? NAMES.compare(a, b) : a - b);
}
