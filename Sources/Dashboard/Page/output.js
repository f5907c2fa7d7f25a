// The output of a job as it comes, from the standard output, the standard error, or both; and that of earlier attempts.

import {styled} from "./colours.js";
import {connection} from "./connection.js";
import {h} from "./dom.js";
import {fromBase64, save} from "./download.js";
import {Finder} from "./finder.js";
import {plainText, Terminal} from "./terminal.js";

const STREAMS = ["stdout", "stderr"];
/** After these a job writes nothing more. */
const ENDS = ["job.completed", "job.failed", "job.timeout", "job.deleted"];
/** How many characters the page holds. Browsers stall on much more. */
const MOST_SHOWN = 4000000;

export class Output {
  element;
  #text = h("pre", {role: "group", tabindex: "0", "aria-label": "Output", class: "output wrap"});
  #state = h("span", {class: "none"});
  #cut = h("p", {class: "warning", hidden: true}, "Only the end of this output is shown and searched. Download it to see the rest.");
  #order = h("small", {hidden: true}, "stdout and stderr are stored separately, so the order between them is lost.");
  #shown = 0;
  #jobID;
  #signal;
  /** Per stream: the offset reached, its decoders, the element of its unfinished line, and all its bytes for the download. */
  #streams;
  #attempt;
  #isFollowing = false;
  #subscription;
  #hasEnded = false;
  #dropped = 0;
  #masked = 0;
  /** The attempt selector, shown if the job has had several. */
  #attempts = h("select", {onchange: () => this.#choose(Number(this.#attempts.value))});
  #attemptChoice = h("label", {hidden: true}, "Attempt ", this.#attempts);
  /** The last attempt that there is, and whether an earlier one is shown. */
  #last = 0;
  #isPast = false;

  constructor(jobID, signal) {
    this.#jobID = jobID;
    this.#signal = signal;
    const choice = h("select", {onchange: () => { this.#text.dataset.stream = choice.value; }},
      h("option", {value: ""}, "stdout and stderr"), STREAMS.map(name => h("option", {}, name)));
    const wrap = h("input", {type: "checkbox", onchange: () => this.#text.classList.toggle("wrap", wrap.checked)});
    wrap.checked = true;
    this.element = h("section", {"aria-label": "Output"},
      h("div", {class: "bar"}, h("h2", {}, "Output"), this.#state,
        this.#attemptChoice, h("label", {}, "Show ", choice), h("label", {}, wrap, " Wrap lines"),
        new Finder(this.#text).element,
        h("span", {},
          h("button", {type: "button", onclick: () => this.#download(choice.value)}, "Download"), " ",
          h("button", {
            type: "button", title: "Without colours and other control characters",
            onclick: () => this.#download(choice.value, plain),
          }, "Download as text"))),
      this.#cut, this.#text, this.#order);
    this.#begin();
  }

  #begin(attempt) {
    this.#attempt = attempt;
    this.#dropped = 0;
    this.#masked = 0;
    this.#streams = new Map(STREAMS.map(name =>
      [name, {offset: 0, decoder: new TextDecoder(), terminal: new Terminal(), line: null, bytes: []}]));
    this.#shown = 0;
    this.#cut.hidden = true;
    this.#text.replaceChildren();
  }

  /** Shows what an attempt has written, and what it writes until its end. */
  async follow(attempt) {
    this.#offer(attempt);
    if (this.#isPast || (attempt === this.#attempt && (this.#isFollowing || this.#hasEnded))) return;
    this.#unfollow();
    this.#subscription = new AbortController();
    const signal = AbortSignal.any([this.#signal, this.#subscription.signal]);
    if (attempt !== this.#attempt) this.#begin(attempt);
    this.#isFollowing = true;
    this.#hasEnded = false;
    try {
      await connection.subscribe("job", {job_id: this.#jobID}, signal, event => this.#take(event));
    } catch {
      if (!signal.aborted) this.#isFollowing = false;
    }
    this.#tell();
  }

  /** Only a new subscription delivers an attempt's output from its start. */
  #unfollow() {
    this.#subscription?.abort();
    this.#isFollowing = false;
  }

  /** Lets one choose among the attempts, once there are several. */
  #offer(last) {
    if (last === this.#last) return;
    for (let number = this.#last + 1; number <= last; number++) this.#attempts.append(h("option", {}, number));
    this.#last = last;
    this.#attemptChoice.hidden = last < 2;
    if (!this.#isPast) this.#attempts.value = last;
  }

  async #choose(attempt) {
    this.#unfollow();
    this.#isPast = attempt !== this.#last;
    this.#hasEnded = false;
    this.#begin(attempt);
    if (!this.#isPast) return this.follow(attempt);
    try {
      for (const stream of STREAMS) {
        for (let part = {offset: 0}; !part.eof && this.#attempt === attempt && !this.#signal.aborted;) {
          part = await connection.call("job.logs", {job_id: this.#jobID, attempt, stream, offset: part.offset});
          const bytes = bytesOf(part);
          if (this.#attempt === attempt) this.#add(stream, bytes, part.offset - bytes.length);
        }
      }
      await this.#countDropped();
    } catch (error) {
      if (this.#attempt === attempt) this.#state.textContent = error.message;
      return;
    }
    this.#tell();
  }

  #take(event) {
    if (event instanceof Error) {
      // The view looks at the job again when the connection is back, and calls `follow`.
      this.#isFollowing = false;
    } else if (ENDS.includes(event.event)) {
      this.#isFollowing = false;
      this.#hasEnded = true;
      this.#countDropped().catch(() => {});
    } else if (event.event === "job.output") {
      if (event.attempt !== this.#attempt) this.#begin(event.attempt);
      this.#add(event.stream, bytesOf(event), event.offset);
    }
    this.#tell();
  }

  #add(name, bytes, offset) {
    const stream = this.#streams.get(name);
    // After a lost connection the output comes from its beginning.
    const end = offset + bytes.length;
    if (end <= stream.offset) return;
    if (offset < stream.offset) bytes = bytes.slice(stream.offset - offset);
    if (offset > stream.offset) {
      const marker = `\n[output truncated: ${offset - stream.offset} bytes dropped]\n`;
      // The reset ends a colour or a sequence whose end was dropped.
      this.#append(name, `\x1b[m${marker}`);
      // A download must not look complete either.
      stream.bytes.push(marker);
    }
    stream.offset = end;
    stream.bytes.push(bytes);
    this.#append(name, stream.decoder.decode(bytes, {stream: true}));
  }

  #append(name, text) {
    const pre = this.#text;
    const isAtEnd = pre.scrollHeight - pre.scrollTop - pre.clientHeight < 40;
    const stream = this.#streams.get(name);
    const {finished, current} = stream.terminal.write(text);
    if (stream.line?.parentNode) this.#remove(stream.line);
    this.#draw(name, finished);
    stream.line = this.#draw(name, current);
    while (this.#shown > MOST_SHOWN && pre.childElementCount > 2) {
      this.#remove(pre.firstChild);
      this.#cut.hidden = false;
    }
    if (isAtEnd) pre.scrollTop = pre.scrollHeight;
  }

  #draw(name, runs) {
    if (!runs.length) return null;
    const block = h("span", {class: name});
    for (const run of runs) block.append(styled(...run));
    this.#shown += block.textContent.length;
    return this.#text.appendChild(block);
  }

  #remove(block) {
    this.#shown -= block.textContent.length;
    block.remove();
  }

  /** Asks how much the node did not keep, and how often it replaced a secret. */
  async #countDropped() {
    const attempt = this.#attempt;
    const ends = await Promise.all(STREAMS.map(stream => connection.call("job.logs", {
      job_id: this.#jobID, attempt, stream, offset: this.#streams.get(stream).offset, limit: 1,
    })));
    if (attempt !== this.#attempt) return;
    this.#dropped = ends.reduce((sum, end) => sum + end.dropped, 0);
    this.#masked = ends.reduce((sum, end) => sum + (end.masked ?? 0), 0);
    this.#tell();
  }

  #tell() {
    const isEmpty = STREAMS.every(name => !this.#streams.get(name).offset);
    this.#order.hidden = STREAMS.some(name => !this.#streams.get(name).offset);
    const changes = [
      this.#dropped && `Truncated: ${this.#dropped} bytes dropped (jobs.max_output_bytes)`,
      this.#masked && `Secrets replaced by ***: ${this.#masked} (artifacts are not masked)`,
    ].filter(Boolean).join(". ");
    this.#state.className = changes ? "warning" : "none";
    this.#state.textContent = this.#isFollowing ? "live" : changes || (isEmpty ? "none" : "");
  }

  async #download(choice, change = bytes => bytes) {
    const names = choice ? [choice] : STREAMS;
    const bytes = new Blob(names.flatMap(name => this.#streams.get(name).bytes));
    save(`${this.#jobID.replaceAll(/[^\w.-]/g, "_")}${choice && `.${choice}`}.log`, [await change(bytes)]);
  }
}

const plain = async bytes => plainText(await bytes.text());

/** Decodes an output chunk to bytes. */
const bytesOf = ({data, encoding}) => encoding === "base64" ? fromBase64(data) : new TextEncoder().encode(data);
