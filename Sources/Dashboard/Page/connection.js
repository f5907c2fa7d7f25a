// The WebSocket to the node, for concurrent JSON-RPC calls and subscriptions. It reconnects automatically and, given a
// key, fails over to other members.

/** An error that the node answered. `code` is one of docs/reference/protocol.md. */
export class CallError extends Error {
  constructor({code, message, data}) {
    super(message);
    this.code = code;
    this.data = data ?? {};
  }
}

/** The connection ended before the answer came. The call may have been carried out. */
export class ConnectionLost extends Error {}

export const UNAUTHORIZED = -32001;

const LONGEST_PAUSE_MS = 8000;
/** How often the node is tried before others. */
const OWN_TRIES = 2;
const HOME = `${location.protocol === "https:" ? "wss" : "ws"}://${location.host}`;

/** Sends "open", "lost" and, after an authorization error, "refused" as events. */
class Connection extends EventTarget {
  /** The total bytes received, by which `keepFresh` throttles polling. */
  received = 0;
  /** Failover URLs, such as `ws://n2:8082`, subject to the page's Content Security Policy. */
  others = [];
  #site = HOME;
  #key = "";
  #socket;
  #nextID = 1;
  #waiting = new Map();
  #listeners = new Map();
  #failures = 0;
  #retry;

  /** Connects with this key, or without one if it is empty. */
  open(key = this.#key) {
    this.#key = key;
    clearTimeout(this.#retry);
    const old = this.#socket;
    const protocols = key ? ["hero.jsonrpc", "hero.key." + base64URL(key)] : ["hero.jsonrpc"];
    // Other members accept a cross-origin connection only with a key.
    const sites = key ? [HOME, ...this.others] : [HOME];
    if (this.#failures >= OWN_TRIES) this.#site = sites[(sites.indexOf(this.#site) + 1) % sites.length];
    const socket = new WebSocket(`${this.#site}/ws`, protocols);
    this.#socket = socket;
    if (old) {
      old.close();
      this.#forgetCalls();
    }
    socket.onopen = () => {
      if (socket !== this.#socket) return;
      this.#failures = 0;
      this.dispatchEvent(new Event("open"));
    };
    socket.onmessage = message => { if (socket === this.#socket) this.#receive(message.data); };
    socket.onclose = () => { if (socket === this.#socket) this.#lose(); };
  }

  get isOpen() { return this.#socket?.readyState === WebSocket.OPEN; }

  /** The host that answers; null when it is the one that the page came from. */
  get substitute() { return this.#site === HOME ? null : this.#site.slice(this.#site.indexOf("//") + 2); }

  /** Answers the result; throws CallError or ConnectionLost. A call that comes before the connection waits for it. */
  async call(method, params = {}) {
    if (!this.isOpen) await new Promise(resolve => this.addEventListener("open", resolve, {once: true}));
    const id = this.#nextID++;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, {resolve, reject});
      this.#socket.send(JSON.stringify({jsonrpc: "2.0", id, method, params}));
    });
  }

  /**
   * Calls `listener` with each event, or with an Error if the subscription fails, until `signal` aborts. A subscription
   * ends with its connection.
   */
  async subscribe(group, params, signal, listener) {
    const id = await this.call(`${group}.subscribe`, params);
    const end = () => {
      if (this.#listeners.delete(id)) this.call(`${group}.unsubscribe`, [id]).catch(() => {});
    };
    this.#listeners.set(id, listener);
    if (signal.aborted) end(); else signal.addEventListener("abort", end, {once: true});
  }

  #receive(text) {
    this.received += text.length;
    const message = JSON.parse(text);
    if ((message.error ?? message.params?.error)?.code === UNAUTHORIZED) this.dispatchEvent(new Event("refused"));
    if (message.method) {
      const {subscription, result, error} = message.params;
      const listener = this.#listeners.get(subscription);
      if (error) this.#listeners.delete(subscription);
      listener?.(error ? new CallError(error) : result);
      return;
    }
    const call = this.#waiting.get(message.id);
    this.#waiting.delete(message.id);
    if (message.error) call?.reject(new CallError(message.error)); else call?.resolve(message.result);
  }

  #lose() {
    this.#forgetCalls();
    const pause = Math.min(LONGEST_PAUSE_MS, 250 * 2 ** this.#failures++) * (0.5 + Math.random() / 2);
    this.#retry = setTimeout(() => this.open(), pause);
    this.dispatchEvent(new Event("lost"));
  }

  #forgetCalls() {
    const error = new ConnectionLost("The connection to the node was lost.");
    const calls = [...this.#waiting.values()];
    const listeners = [...this.#listeners.values()];
    this.#waiting.clear();
    this.#listeners.clear();
    for (const call of calls) call.reject(error);
    for (const listener of listeners) listener(error);
  }
}

function base64URL(text) {
  const bytes = Array.from(new TextEncoder().encode(text), byte => String.fromCharCode(byte)).join("");
  return btoa(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

export const connection = new Connection();
