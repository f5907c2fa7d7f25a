// Who uses the page, and what the node lets them do.

import {access} from "./access.js";
import {connection, UNAUTHORIZED} from "./connection.js";
import {endLogin, resumeLogin, startLogin} from "./login.js";

class Session {
  /** The result of `key.current`: the key's name, scopes and runners. Null if the user must log in first. */
  holder = null;
  /** The names of the cluster and of the node that answers, as far as the key may know them. */
  place = "";
  /** Some other members, for when this node is lost. */
  others = [];
  #refused = new Set();
  #token = null;
  #isChecking = false;

  /** Connects with this browser's login, or else without a key. */
  async resume() {
    this.holder = null;
    this.#token = await resumeLogin().catch(() => null);
    connection.open(this.#token ?? "");
  }

  /** Logs in, or throws if the key is invalid. Returns a warning if the login will not survive a reload. */
  async logIn(key) {
    connection.open(key);
    try {
      await this.#identify();
      if (this.holder.templates) throw new Error("A trigger-only key cannot log in. Use it with: hero-supervisor job run --template");
    } catch (error) {
      this.disconnect();
      await this.identifyIfAllowed();
      throw error;
    }
    try {
      this.#token = await startLogin(key);
      connection.open(this.#token);
    } catch (error) {
      return `You are logged in only until you reload this tab. ${error.message}`;
    }
  }

  /** Ends the login. Returns a warning if the node did not confirm that. */
  async logOut() {
    this.holder = null;
    try {
      await endLogin(this.#token);
    } catch (error) {
      return `This browser is logged out, but the node did not confirm it. ${error.message}`;
    }
  }

  /** Forgets the key or token, and connects without one. */
  disconnect() {
    this.holder = this.#token = null;
    connection.open("");
  }

  /** After a refused call: whether the key or login itself is no longer valid. */
  async hasEnded() {
    const {holder} = this;
    if (!holder || this.#isChecking) return false;
    this.#isChecking = true;
    const isRefused = await connection.call("key.current").then(() => false, error => error.code === UNAUTHORIZED);
    this.#isChecking = false;
    return isRefused && holder === this.holder;
  }

  async identifyIfAllowed() {
    try {
      await this.#identify();
    } catch (error) {
      if (error.code !== UNAUTHORIZED) throw error;
    }
  }

  async #identify() {
    this.#refused.clear();
    this.holder = null;
    this.place = "";
    this.others = [];
    this.holder = await connection.call("key.current");
    await this.loadClusterInfo();
  }

  /** Fetches the names of the cluster and the connected node, and the members to fail over to. */
  async loadClusterInfo() {
    if (!this.may("cluster.members")) return;
    const [{cluster, node}, members] = await Promise.all([
      connection.call("cluster.status"), connection.call("cluster.members"),
    ]);
    this.place = [cluster, node].filter(Boolean).join(" · ");
    const others = members.filter(member => ["alive", "suspect"].includes(member.state) && member.name !== node && member.api);
    this.others = others.slice(0, 5);
    connection.others = others.map(member => member.api.startsWith("https://")
      ? member.api.replace("https:", "wss:") : `ws://${member.api}`);
  }

  /** Whether to offer what this method does. */
  may(method) {
    const {scopes, also, open, allRunners} = access[method];
    const holder = this.holder;
    if (!holder || this.#refused.has(method) || (allRunners && holder.runners)) return false;
    if (!holder.name) return Boolean(open);
    const has = scope => holder.scopes.includes(scope);
    return has("admin") || (scopes.some(has) && (!also || has(also)));
  }

  /** The node has answered -32001: the action is offered no more. */
  refuse(method) { this.#refused.add(method); }
}

export const session = new Session();
