// Interprets output as a terminal does within one line: colours, carriage returns, backspaces and erasures.
// Other control sequences (ECMA-48) are dropped, so a job can neither create links nor alter finished lines.
// deno-lint-ignore-file no-control-regex

import {PLAIN, restyle} from "./colours.js";

const TOKENS =
  /([^\x00-\x08\x0b-\x1f\x7f-\x9f]+)|\x1b\[([0-?]*)[ -/]*([@-~])|\x1b\][^\x07\x1b\n]*(?:\x07|\x1b\\)|\x1b[ -/]*[0-~]|\r+\n|[^]/g;
const INCOMPLETE = /\x1b(?:\[[0-?]{0,99}|\][^\x07\x1b\n]{0,2000}\x1b?|[ -/])?$/;
/** Bounds the work of redrawing: a line that grows beyond this can no longer be overwritten. */
const LONGEST_LINE = 16384;
const LAST_COLUMN = 500;

/** One stream. Text comes out as runs, each `[style, text]`. */
export class Terminal {
  #style = PLAIN;
  #rest = "";
  #finished = [];
  /** The current line, as one run for each character. */
  #cells = [];
  #column = 0;

  /** Returns the runs that this text finishes, and those of the line that can still change. */
  write(text) {
    text = this.#rest + text;
    this.#rest = INCOMPLETE.exec(text)?.[0] ?? "";
    for (const [token, printed, parameters, command] of text.slice(0, text.length - this.#rest.length).matchAll(TOKENS)) {
      if (printed) this.#print(printed);
      else if (command) this.#control(command, parameters);
      else if (token.endsWith("\n")) this.#finish("\n");
      else if (token === "\r") this.#column = 0;
      else if (token === "\b") this.#column = Math.max(0, this.#column - 1);
    }
    return {finished: this.#finished.splice(0), current: join([], this.#cells)};
  }

  #print(text) {
    const [first, last] = [text.indexOf("\n"), text.lastIndexOf("\n")];
    if (first >= 0) {
      this.#overwrite(text.slice(0, first));
      this.#finish(text.slice(first, last + 1));
    }
    this.#overwrite(text.slice(last + 1));
  }

  #overwrite(text) {
    for (const character of text) {
      while (this.#cells.length < this.#column) this.#cells.push([PLAIN, " "]);
      this.#cells[this.#column++] = [this.#style, character];
      if (this.#column >= LONGEST_LINE) this.#finish("");
    }
  }

  #finish(ending) {
    join(this.#finished, [...this.#cells, [this.#style, ending]]);
    this.#cells = [];
    this.#column = 0;
  }

  #control(command, parameters) {
    if (/[<-?]/.test(parameters)) return;
    const number = parseInt(parameters) || 0;
    const steps = Math.min(number || 1, LAST_COLUMN);
    if (command === "m") this.#style = restyle(this.#style, parameters);
    else if (command === "G") this.#column = steps - 1;
    else if (command === "C") this.#column = Math.max(this.#column, Math.min(this.#column + steps, LAST_COLUMN));
    else if (command === "D") this.#column = Math.max(0, this.#column - (number || 1));
    else if (command === "K" && number === 1) this.#cells.fill([PLAIN, " "], 0, this.#column + 1);
    else if (command === "K") this.#cells.splice(number ? 0 : this.#column);
  }
}

/** Appends to `runs`, merging neighbours of the same style. */
function join(runs, more) {
  for (const [style, text] of more) {
    if (runs.at(-1)?.[0] === style) runs.at(-1)[1] += text; else runs.push([style, text]);
  }
  return runs;
}

/** What a terminal would show, without colours. */
export function plainText(text) {
  // A search calls this for each line of a log, and few have control characters.
  if (!/[\x00-\x08\x0b-\x1f\x7f-\x9f]/.test(text)) return text;
  const {finished, current} = new Terminal().write(text);
  return [...finished, ...current].map(run => run[1]).join("");
}
