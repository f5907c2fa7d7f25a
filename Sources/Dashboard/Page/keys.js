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
    main.append(h("p", {}, "You use the ", h("strong", {}, name), ` with the scope ${scopes.join(", ")}`,
      runners ? `, for the runners ${runners.join(", ")} only.` : "."));
  } else {
    main.append(h("p", {}, "You use no key. This node lets its own machine read, and start and stop runners; " +
      "all else needs one. A node on which no key was configured has one in the file admin.secret of its data directory."), loginForm());
  }
  if (!session.may("key.list")) return;
  const keys = table("Keys", ["Name", "State", "Scopes", "Runners", "Created", "Expires"]);
  const none = h("p", {class: "none"});
  const pages = h("nav", {class: "pages", "aria-label": "Pages"});
  main.append(h("h2", {}, "Keys made at run time"), none, keys, pages);
  keepFresh(async () => {
    const all = await connection.call("key.list", {});
    const page = pageOf(all, "keys", query);
    none.textContent = all.length ? "" : "None. `hero-supervisor key create` makes one.";
    keys.hidden = !all.length;
    showList(keys.tBodies[0], page.items, key => key.name, key => h("tr", {},
      h("th", {scope: "row"}, key.name), cell("", state(key.state)),
      cell("scopes", key.scopes.join(", ") + (key.caller_id ? `, as the caller ${key.caller_id}` : "")),
      cell("runners", key.runners?.join(", ") ?? "all"), cell("created", ago(key.created_at)),
      cell("expires", key.expires_at ? new Date(key.expires_at).toLocaleString() : "never")));
    showLinks(pages, page.links);
  }, signal, report);
}

/** Asks for a key, which goes to the node and stays in this tab's memory. */
export function loginForm() {
  const key = h("input", {type: "password", name: "key", required: true, autocomplete: "off"});
  const form = h("form", {class: "login", onsubmit: async event => {
    event.preventDefault();
    try {
      await session.logIn(key.value);
      dispatchEvent(new Event("session"));
    } catch (error) {
      notify(error.message, true);
      key.focus();
      key.select();
    }
  }},
  field("Key", key, "It is kept until this tab is closed or loaded again, and nowhere else."),
  h("button", {class: "primary"}, "Log in"));
  return form;
}
