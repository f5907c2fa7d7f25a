// Looks for words in a long text that grows.

import {h} from "./dom.js";

/** A search field: Enter goes to the next match, Shift+Enter to the previous one. */
export class Finder {
  #text;
  #words = h("input", {type: "search", "aria-label": "Find in the output", placeholder: "Find", size: 12});
  #place = h("span", {class: "none", role: "status"});
  element = h("form", {class: "find", onsubmit: event => event.preventDefault()}, this.#words, " ", this.#place);
  #last = -1;

  /** @param text the element to look in, of which only what is shown counts. */
  constructor(text) {
    this.#text = text;
    this.#words.addEventListener("input", () => { this.#last = -1; this.#place.textContent = ""; });
    this.#words.addEventListener("keydown", event => {
      if (event.key === "Enter") this.#go(event.shiftKey ? -1 : 1);
    });
  }

  #go(step) {
    const words = this.#words.value.toLowerCase();
    const pieces = [...this.#text.children].filter(piece => piece.checkVisibility());
    const places = words ? pieces.flatMap(piece => placesIn(piece, words)) : [];
    if (!places.length) {
      this.#place.textContent = words && "not found";
      return;
    }
    this.#last = (Math.max(this.#last, step > 0 ? -1 : 0) + step + places.length) % places.length;
    const range = places[this.#last]();
    // Highlight, because a selection would steal the focus. Browsers before 2025 may only scroll to the match.
    CSS.highlights?.set("found", new Highlight(range));
    const place = [...range.getClientRects()].at(-1);
    const box = this.#text.getBoundingClientRect();
    this.#text.scrollTop += place.top - box.top - box.height / 2;
    this.#place.textContent = `${this.#last + 1} of ${places.length}`;
  }
}

/** Returns, for each match in `element`, a function that creates its Range. */
function placesIn(element, words) {
  const data = element.textContent;
  // Lowercasing lengthens a few letters, which would shift the offsets of later matches.
  const text = data.toLowerCase().length === data.length ? data.toLowerCase() : data;
  const places = [];
  for (let start = text.indexOf(words); start >= 0; start = text.indexOf(words, start + words.length)) {
    places.push(() => {
      const range = document.createRange();
      range.setStart(...pointAt(element, start));
      range.setEnd(...pointAt(element, start + words.length));
      return range;
    });
  }
  return places;
}

/** The text node and the offset in it of a position in an element's text. A match can span several colours. */
function pointAt(element, offset) {
  const nodes = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  while (offset > nodes.nextNode().length) offset -= nodes.currentNode.length;
  return [nodes.currentNode, offset];
}
