// The current user's key and, for administrators, the names and scopes of all keys.

import {connection} from "./connection.js";
import {field, notify} from "./dialog.js";
import {cell, h, showList, table} from "./dom.js";
import {ago, state} from "./format.js";
import {keepFresh} from "./refresh.js";
import {pageOf, showLinks} from "./route.js";
import {session} from "./session.js";

export function show(main, {query}, signal, report) {
  const {name, scopes, runners} = session.holder;
  main.append(h("h1", {}, "Access"));
  if (name) {
    main.append(h("p", {}, "Logged in with ", h("strong", {}, name), `. Scopes: ${scopes.join(", ")}`,
      runners ? `. Limited to runners: ${runners.join(", ")}.` : "."));
  } else {
    main.append(h("p", {}, "You are not logged in. Without a key, local clients can only read data and start or stop runners. " +
      "If no key is configured, use the one in admin.secret in the node's data directory."), loginForm());
  }
  if (!session.may("key.list")) return;
  const keys = table("Keys", ["Name", "State", "Scopes", "Runners", "Created", "Expires"]);
  const none = h("p", {class: "none"});
  const pages = h("nav", {class: "pages", "aria-label": "Pages"});
  main.append(h("h2", {}, "API keys"), none, keys, pages);
  keepFresh(async () => {
    const all = await connection.call("key.list", {});
    const page = pageOf(all, "keys", query);
    none.textContent = all.length ? "" : "No keys yet, apart from configured ones. To add one, run: hero-supervisor key create";
    keys.hidden = !all.length;
    showList(keys.tBodies[0], page.items, key => key.name, key => h("tr", {},
      h("th", {scope: "row"}, key.name), cell("", state(key.state)),
      cell("scopes", (key.templates ? `trigger ${key.templates.join(", ")}` : key.scopes.join(", ")) +
        (key.caller_id ? `, caller ${key.caller_id}` : "")),
      cell("runners", key.runners?.join(", ") ?? "all"), cell("created", ago(key.created_at)),
      cell("expires", key.expires_at ? new Date(key.expires_at).toLocaleString() : "never")));
    showLinks(pages, page.links);
  }, signal, report);
}

/** Asks for a key, which the node exchanges for a login. */
export function loginForm() {
  const key = h("input", {type: "password", name: "key", required: true, autocomplete: "off"});
  const form = h("form", {class: "login", onsubmit: async event => {
    event.preventDefault();
    try {
      const warning = await session.logIn(key.value);
      dispatchEvent(new Event("session"));
      if (warning) notify(warning, true);
    } catch (error) {
      notify(error.message, true);
      key.focus();
      key.select();
    }
  }},
  field("API key", key, "This browser stays logged in for 7 days, or until you log out. It does not store the key."),
  h("button", {class: "primary"}, "Log in"));
  return form;
}
