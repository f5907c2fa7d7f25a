// The log on a service's page: its latest lines, or those of a period and a search, which the URL keeps.

import {connection} from "./connection.js";
import {field} from "./dialog.js";
import {h, showList} from "./dom.js";
import {save} from "./download.js";
import {digits} from "./format.js";
import {periodFields, startOf} from "./period.js";
import {keepFresh, REGULARLY} from "./refresh.js";
import {replaceFilters} from "./route.js";
import {exactTime, gapsOf, LinePages, readServiceLog} from "./servicereader.js";
import {plainText} from "./terminal.js";

const LATEST_LINES = 200;

export function serviceLog(name, query, signal, report) {
  const filters = Object.fromEntries(query);
  const period = periodFields("Period", {"": "latest lines", all: "all stored output"}, {from: "From", to: "To"}, widen(filters));
  const search = h("input", {name: "search", type: "search", value: filters.search, autocomplete: "off", autocapitalize: "none"});
  const form = h("form", {class: "filters", role: "search", onsubmit: event => {
    event.preventDefault();
    const chosen = widen({...period.read(), search: search.value}, range.value === "custom");
    range.value ||= chosen.last;
    replaceFilters(chosen);
    show(chosen);
  }}, period.fields, field("Lines that contain", search), h("button", {name: "apply"}, "Apply"));
  const range = form.elements.last;
  // Otherwise the search would select all output again.
  form.addEventListener("change", ({target}) => { if (target === range && !range.value) search.value = ""; }, {capture: true});

  const result = h("div");
  let leaving;
  function show(chosen) {
    leaving?.abort();
    leaving = new AbortController();
    const until = AbortSignal.any([signal, leaving.signal]);
    result.replaceChildren(chosen.last || chosen.from || chosen.to ? storedLines(name, chosen, until) : latestLines(name, until, report));
  }
  show(widen(filters));
  return h("div", {class: "log"}, h("h2", {}, "Log"), form, result);
}

/** A search without a period covers all output, since one of the latest lines alone would seem to have found everything. */
const widen = (filters, isCustom) =>
  (filters.search || isCustom) && !filters.last && !filters.from && !filters.to ? {...filters, last: "all"} : filters;

const logElement = () => h("pre", {class: "output wrap", tabindex: 0, role: "region", "aria-label": "Log"});

const lineElement = ({time, node, replica, stream, text}) =>
  h("span", {class: stream}, h("span", {class: "source", title: time}, `${exactTime(time)} ${node}/${replica} `), plainText(text));

const showWarnings = (parent, texts) => showList(parent, texts, text => text, text => h("p", {class: "warning"}, text));

function latestLines(name, signal, report) {
  const [log, warnings] = [logElement(), h("div")];
  let shown;
  keepFresh(async () => {
    const response = await connection.call("service.logs", {name, tail: LATEST_LINES});
    const {lines, cursor, truncated} = response;
    showWarnings(warnings, [...gapsOf(response), ...Object.keys(truncated).length ? ["Only the last 1 MiB of each node is shown."] : []]);
    // Leave the text alone while the user reads further up.
    if (JSON.stringify(cursor) === shown || log.scrollHeight - log.scrollTop - log.clientHeight > 20) return;
    shown = JSON.stringify(cursor);
    log.replaceChildren(...lines.map(lineElement));
    log.scrollTop = log.scrollHeight;
  }, signal, report, REGULARLY);
  return h("div", {}, h("p", {class: "none"}, `The last ${LATEST_LINES} lines. Select a period to read more, or to download.`), warnings, log);
}

function boundsOf({last, from, to}) {
  if (last) return {from: last === "all" ? -Infinity : startOf(last).getTime(), to: Infinity};
  const parse = text => {
    if (isNaN(Date.parse(text))) throw new Error(`"${text}" is not a time; use the form 2027-01-31T02:00Z.`);
    return Date.parse(text);
  };
  const bounds = {from: from ? parse(from) : -Infinity, to: to ? parse(to) : Infinity};
  if (bounds.from >= bounds.to) throw new Error("The period must end after it begins.");
  return bounds;
}

function storedLines(name, filters, signal) {
  let bounds;
  try {
    bounds = boundsOf(filters);
  } catch (error) {
    return h("p", {class: "problem", role: "alert"}, error.message);
  }
  const words = filters.search?.toLowerCase();
  const [found, gaps, cancelling] = [new LinePages(), [], new AbortController()];
  const [pager, warnings] = [new Pager(found), h("div", {role: "alert"})];
  const status = h("span", {role: "status"}, "Reading …");
  const meter = h("progress", {"aria-label": "Part of the log that has been read"});
  let isReading = true;
  // One button for both keeps the focus.
  const button = h("button", {type: "button", onclick: () => isReading ? finish("Cancelled") : download()}, "Cancel");

  function warn(text) {
    gaps.push(text);
    showWarnings(warnings, gaps);
  }

  function finish(failure) {
    if (!isReading) return;
    isReading = false;
    cancelling.abort();
    if (failure) warn(`${failure.replace(/\.?$/, ".")} Only a part of the log was read.`);
    meter.hidden = true;
    button.textContent = "Download";
    status.textContent = `${found.count ? digits(found.count) : "No"} ${words ? "matching " : ""}line${found.count === 1 ? "" : "s"}`;
    pager.update();
  }

  // A download with gaps must not look complete.
  const download = () => save(`${name}.log`, [...gaps.map(gap => `[${gap}]\n`), ...found.pages.flatMap(page => page.parts)]);

  readServiceLog(name, bounds, AbortSignal.any([signal, cancelling.signal]), {
    warn,
    take: line => { if (!words || plainText(line.text).toLowerCase().includes(words)) found.add(line); },
    progress: part => {
      meter.value = part;
      pager.update();
    },
  }).then(() => finish(), error => finish(error.message));
  return h("div", {}, h("div", {class: "tools"}, status, meter, button, pager.controls), warnings, pager.log);
}

/** Shows one page of lines at a time. */
class Pager {
  log = logElement();
  controls;
  #found;
  #index = 0;
  #shown;
  #place = h("span");
  #buttons;

  constructor(found) {
    this.#found = found;
    const targets = {First: () => 0, Previous: () => this.#index - 1, Next: () => this.#index + 1, Last: () => Infinity};
    this.#buttons = Object.entries(targets).map(([text, target]) => h("button", {type: "button", onclick: () => {
      this.#index = Math.max(0, Math.min(found.pages.length - 1, target()));
      this.log.scrollTop = 0;
      this.update();
    }}, text));
    this.controls = h("nav", {"aria-label": "Pages of the log", hidden: true}, this.#place, h("span", {class: "actions"}, this.#buttons));
    this.log.hidden = true;
  }

  async update() {
    const {pages, count} = this.#found;
    const index = this.#index;
    const page = pages[index];
    if (!page) return;
    this.controls.hidden = pages.length < 2;
    this.#place.textContent = `Showing ${digits(page.before + 1)} to ${digits(page.before + page.count)} of ${digits(count)}`;
    // A disabled button would lose the focus.
    this.#buttons.forEach((button, place) => { button.ariaDisabled = index === (place < 2 ? 0 : pages.length - 1); });
    const wanted = `${index} ${page.count}`;
    if (wanted === this.#shown) return;
    this.#shown = wanted;
    const lines = await this.#found.read(index);
    if (wanted !== this.#shown) return;
    this.log.replaceChildren(...lines.map(lineElement));
    this.log.hidden = false;
  }
}
