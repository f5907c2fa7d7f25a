// Draws jobs and their dependencies, from left to right.

import {firstFailure} from "./cause.js";
import {h, shape} from "./dom.js";
import {jobAddress, stateOf, stepState, took} from "./format.js";

const [WIDTH, HEIGHT, COLUMN_GAP, ROW_GAP, LANE] = [170, 52, 36, 10, 6];

/**
 * @param steps as `loadSteps` returns them.
 * @param current the ID of the job to mark.
 */
export function drawGraph(steps, current) {
  const places = layOut(steps);
  const width = Math.max(...places.map(place => place.x)) + WIDTH;
  const height = Math.max(...places.map(place => place.y + (place.step ? HEIGHT : LANE) / 2));
  const edges = shape("svg", {width, height, "aria-hidden": "true"});
  for (const {x, y, step, sources} of places) {
    const bend = x - COLUMN_GAP / 2;
    const end = step ? "h6m-6 -4l6 4l-6 4" : `h${WIDTH + 6}`;
    edges.append(...sources.map(from =>
      shape("path", {d: `M${from.x + WIDTH} ${from.y}C${bend} ${from.y} ${bend} ${y} ${x - 6} ${y}${end}`})));
  }
  const failed = firstFailure(steps);
  return h("div", {}, edges, places.filter(place => place.step).map(({x, y, step}) => {
    const {id, name, after, started_at: start, completed_at: end} = step;
    const box = h("a", {
      href: jobAddress(id), class: stateOf(step), "data-cause": step === failed, "aria-current": id === current && "page",
      title: after.length ? `${id}, after ${after.join(", ")}` : id,
    }, h("strong", {class: "line"}, name), stepState(stateOf(step), step.decision), " ", h("small", {}, end && took(start, end)));
    Object.assign(box.style, {left: `${x}px`, top: `${y - HEIGHT / 2}px`, width: `${WIDTH}px`, height: `${HEIGHT}px`});
    return box;
  }));
}

/** Scrolls the graph, but not the page, to the marked step, or else to the one that failed first. */
export function revealCurrent(frame) {
  const box = frame.querySelector("[aria-current]") ?? frame.querySelector("[data-cause]");
  if (box) frame.scrollTo(box.offsetLeft - (frame.clientWidth - WIDTH) / 2, box.offsetTop - (frame.clientHeight - HEIGHT) / 2);
}

/** Puts each step right of its dependencies. An edge gets a lane in each column that it crosses, so no step hides it. */
function layOut(steps) {
  const places = [];
  let [waiting, previous] = [steps, new Map()];
  for (let x = 0; waiting.length; x += WIDTH + COLUMN_GAP) {
    const unplaced = new Set(waiting.map(step => step.id));
    const free = waiting.filter(step => !step.after.some(id => unplaced.has(id)));
    // Jobs that were submitted separately can form a cycle.
    const ready = free.length ? free : waiting.slice(0, 1);
    waiting = waiting.filter(step => !ready.includes(step));
    const needed = new Set(waiting.flatMap(step => step.after));
    const column = [
      ...ready.map(step => ({id: step.id, step, sources: step.after.flatMap(id => previous.get(id) ?? [])})),
      ...[...previous.values()].filter(({id}) => needed.has(id)).map(place => ({id: place.id, sources: [place]})),
    ].sort((a, b) => middle(a.sources) - middle(b.sources));
    let top = 0;
    for (const place of column) {
      const height = place.step ? HEIGHT : LANE;
      Object.assign(place, {x, y: top + height / 2});
      top += height + ROW_GAP;
    }
    places.push(...column);
    previous = new Map(column.map(place => [place.id, place]));
  }
  return places;
}

const middle = places => places.reduce((sum, place) => sum + place.y / places.length, 0);
