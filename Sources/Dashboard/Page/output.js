// The output of a job as it comes, from the standard output, the standard error, or both; and that of earlier attempts.

import {styled} from "./colours.js";
import {connection} from "./connection.js";
import {h} from "./dom.js";
import {save} from "./download.js";
import {Finder} from "./finder.js";
import {bytesOf, readLog, STREAMS} from "./storedlog.js";
import {plainText, Terminal} from "./terminal.js";

/** After these a job writes nothing more. */
const ENDS = ["job.completed", "job.failed", "job.timeout", "job.deleted"];
/** How many characters the page holds. Browsers stall on much more. */
const MOST_SHOWN = 4000000;
const CLOCK = new Intl.DateTimeFormat("en", {timeStyle: "medium", hourCycle: "h23"});

/** The user's choice, which carries over to the next job. */
let showsTimes = false;

export class Output {
  element;
  #text = h("pre", {role: "group", tabindex: "0", "aria-label": "Output", class: "output wrap"});
  #state = h("span", {class: "none"});
  #cut = h("p", {class: "warning", hidden: true}, "Only the end of this output is shown and searched. Download it to see the rest.");
  #note = h("small");
  /** Whether the shown output has the node's times; undefined until the stored log is read. */
  #hasStoredTimes;
  #shown = 0;
  #jobID;
  #signal;
  /**
   * Per stream: the offset reached, its decoders, the element and the time of its unfinished line, all its bytes for the download,
   * and the offset from which output arrives as it is written.
   */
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
    const times = h("input", {type: "checkbox", checked: showsTimes, onchange: () => {
      showsTimes = times.checked;
      this.#tell();
      if (showsTimes && this.#hasEnded && this.#hasStoredTimes === undefined) this.#showStored();
    }});
    this.element = h("section", {"aria-label": "Output"},
      h("div", {class: "bar"}, h("h2", {}, "Output"), this.#state,
        this.#attemptChoice, h("label", {}, "Show ", choice), h("label", {}, wrap, " Wrap lines"), h("label", {}, times, " Times"),
        new Finder(this.#text).element,
        h("span", {},
          h("button", {type: "button", onclick: () => this.#download(choice.value)}, "Download"), " ",
          h("button", {
            type: "button", title: "Without colours and other control characters",
            onclick: () => this.#download(choice.value, plain),
          }, "Download as text"))),
      this.#cut, this.#text, this.#note);
    this.#begin();
  }

  #begin(attempt, liveFrom = Infinity) {
    this.#hasStoredTimes = undefined;
    this.#attempt = attempt;
    this.#dropped = 0;
    this.#masked = 0;
    this.#streams = new Map(STREAMS.map(name =>
      [name, {offset: 0, decoder: new TextDecoder(), terminal: new Terminal(), line: null, lineAt: null, bytes: [], liveFrom}]));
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
    this.#findLiveOffsets();
    try {
      await connection.subscribe("job", {job_id: this.#jobID}, signal, event => this.#take(event));
    } catch {
      if (!signal.aborted) this.#isFollowing = false;
    }
    this.#tell();
  }

  /** A subscription begins with older output, whose arrival says nothing about its time. */
  #findLiveOffsets() {
    for (const [name, stream] of this.#streams) {
      stream.liveFrom = Infinity;
      connection.call("job.logs", {job_id: this.#jobID, attempt: this.#attempt, stream: name, tail: 0})
        .then(({offset}) => { stream.liveFrom = offset; }, () => {});
    }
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

  #choose(attempt) {
    this.#unfollow();
    this.#isPast = attempt !== this.#last;
    this.#hasEnded = false;
    this.#begin(attempt);
    if (this.#isPast) this.#showStored(); else this.follow(attempt);
  }

  async #showStored() {
    const [attempt, streams] = [this.#attempt, this.#streams];
    const isWanted = () => streams === this.#streams && !this.#signal.aborted;
    try {
      const chunks = await readLog(this.#jobID, attempt, isWanted);
      if (!isWanted()) return;
      const hasTimes = chunks.some(chunk => chunk.at);
      // Otherwise the times of arrival are the best that there are.
      if (hasTimes) this.#begin(attempt);
      this.#hasStoredTimes = hasTimes;
      this.#show(chunks);
      await this.#countDropped();
    } catch (error) {
      if (this.#attempt === attempt) this.#state.textContent = error.message;
    }
  }

  #take(event) {
    if (event instanceof Error) {
      // The view looks at the job again when the connection is back, and calls `follow`.
      this.#isFollowing = false;
    } else if (ENDS.includes(event.event)) {
      this.#isFollowing = false;
      this.#hasEnded = true;
      if (showsTimes && this.#attempt) this.#showStored(); else this.#countDropped().catch(() => {});
    } else if (event.event === "job.output") {
      if (event.attempt !== this.#attempt) this.#begin(event.attempt, 0);
      const {stream, offset} = event;
      this.#show([{stream, offset, bytes: bytesOf(event), at: offset >= this.#streams.get(stream).liveFrom ? Date.now() : null}]);
    }
    this.#tell();
  }

  #show(chunks) {
    const pre = this.#text;
    const isAtEnd = pre.scrollHeight - pre.scrollTop - pre.clientHeight < 40;
    for (const chunk of chunks) this.#add(chunk);
    if (isAtEnd) pre.scrollTop = pre.scrollHeight;
  }

  #add({stream: name, bytes, offset, at}) {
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
    const text = stream.decoder.decode(bytes, {stream: true});
    // A line has the time of its first byte, so the rest of an unfinished one is drawn separately.
    const rest = stream.line ? text.indexOf("\n") + 1 : 0;
    if (rest) this.#append(name, text.slice(0, rest), at);
    this.#append(name, text.slice(rest), at);
  }

  #append(name, text, at) {
    const pre = this.#text;
    const stream = this.#streams.get(name);
    const {finished, current} = stream.terminal.write(text);
    if (stream.line?.parentNode) this.#remove(stream.line);
    if (!stream.line) stream.lineAt = at;
    this.#draw(name, finished, stream.lineAt);
    stream.line = this.#draw(name, current, stream.lineAt);
    while (this.#shown > MOST_SHOWN && pre.childElementCount > 2) {
      this.#remove(pre.firstChild);
      this.#cut.hidden = false;
    }
  }

  #draw(name, runs, at) {
    if (!runs.length) return null;
    const block = h("span", {class: name, "data-time": at ? CLOCK.format(at) : "–"});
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
    this.#text.classList.toggle("times", showsTimes);
    this.#note.textContent = isEmpty ? "" : this.#describeOrder();
    const changes = [
      this.#dropped && `Truncated: ${this.#dropped} bytes dropped (jobs.max_output_bytes)`,
      this.#masked && `Secrets replaced by ***: ${this.#masked} (artifacts are not masked)`,
    ].filter(Boolean).join(". ");
    this.#state.className = changes ? "warning" : "none";
    this.#state.textContent = this.#isFollowing ? "live" : changes || (isEmpty ? "none" : "");
  }

  #describeOrder() {
    const order = this.#hasStoredTimes ? "is approximate" : "is lost";
    return [
      STREAMS.every(name => this.#streams.get(name).offset) && `stdout and stderr are stored separately, so the order between them ${order}.`,
      showsTimes && this.#isFollowing && "Until the job ends, times show when this page received the output.",
      showsTimes && this.#hasStoredTimes === false && "No times were recorded for this attempt.",
    ].filter(Boolean).join(" ");
  }

  async #download(choice, change = bytes => bytes) {
    const names = choice ? [choice] : STREAMS;
    const bytes = new Blob(names.flatMap(name => this.#streams.get(name).bytes));
    save(`${this.#jobID.replaceAll(/[^\w.-]/g, "_")}${choice && `.${choice}`}.log`, [await change(bytes)]);
  }
}

const plain = async bytes => plainText(await bytes.text());
