// The application shell: navigation, the current user, the connection status, and the view that the URL selects.
//
// A view is a module with `show(main, route, signal, report)`: it fills `main`, keeps it current until `signal` aborts,
// and passes errors to `report`. Views call the node through `connection`, poll with `keepFresh` (refresh.js),
// subscribe with `follow` (feed.js), render with `h` and `showList` (dom.js), and offer what `session` allows.

import {connection, ConnectionLost} from "./connection.js";
import {dismissErrors, notify} from "./dialog.js";
import {h} from "./dom.js";
import * as events from "./events.js";
import {nodeLink} from "./format.js";
import * as job from "./job.js";
import * as jobform from "./jobform.js";
import * as jobs from "./jobs.js";
import * as keys from "./keys.js";
import {watchLogin} from "./login.js";
import * as overview from "./overview.js";
import {currentRoute} from "./route.js";
import * as runners from "./runners.js";
import * as schedule from "./schedule.js";
import * as scheduleform from "./scheduleform.js";
import * as schedules from "./schedules.js";
import * as services from "./services.js";
import {session} from "./session.js";
import * as templates from "./templates.js";
import * as workers from "./workers.js";

const views = {
  overview, runners, workers, jobs, job, new: jobform, schedules, newschedule: scheduleform, schedule: scheduleform, events, keys,
  services, templates,
};
const titles = {
  overview: "Overview", runners: "Runners", workers: "Workers", jobs: "Jobs", templates: "Templates", schedules: "Schedules",
  services: "Services", events: "Events", keys: "Access",
};
/** What the key must allow for a view to be offered. */
const needs = {
  runners: "get_all_runner_status", jobs: "jobs.query", schedules: "schedule.list", events: "jobs.query",
  workers: "jobs.query", services: "jobs.query", templates: "jobs.query",
};
/** The navigation entry of each view that has none of its own. */
const parents = {job: "jobs", new: "jobs", newschedule: "schedules", schedule: "schedules"};

const main = document.getElementById("main");
const lost = document.getElementById("lost");
let ending = new AbortController();
/** Whether the node has said who the user is. */
let isKnown = false;
/** Why the last login ended. It stays with the login form, also if the route changes. */
let logoutWarning;
/** The view that a user without a key left in order to log in. */
let beforeLogin;

function showView({keepsFocus = false} = {}) {
  ending.abort();
  dismissErrors();
  ending = new AbortController();
  const {name: focused, selectionStart, selectionEnd} = document.activeElement ?? {};
  const route = currentRoute();
  if (route.view !== "keys") beforeLogin = undefined;
  const error = h("p", {role: "alert", class: "problem", hidden: true});
  main.replaceChildren(error);
  showFrame(route);
  if (!session.holder) {
    main.append(h("h1", {}, "Log in"), h("p", {}, "Enter your API key."), keys.loginForm(),
      h("p", {class: "none"}, "If you have not created one, use the key in ", h("code", {}, "admin.secret"), " in the node's data directory."));
    main.querySelector("input").focus();
    if (logoutWarning) notify(logoutWarning, true);
    return;
  }
  logoutWarning = undefined;
  const view = route.view === "schedules" && route.name ? schedule : views[route.view] ?? overview;
  view.show(main, route, ending.signal, problem => {
    error.hidden = !problem;
    if (problem && error.textContent !== problem.message) error.textContent = problem.message;
  });
  if (keepsFocus) return;
  // A changed filter keeps the focus; a new view moves it to the heading.
  const heading = main.querySelector("h1");
  heading.tabIndex = -1;
  const target = (focused && main.querySelector(`[name="${focused}"]`)) || heading;
  target.focus();
  if (selectionEnd) target.setSelectionRange?.(selectionStart, selectionEnd);
}

function showFrame({view, name}) {
  const current = parents[view] ?? view;
  document.title = `${name ?? titles[current] ?? "Overview"} · Hero Supervisor`;
  document.getElementById("place").textContent = session.place;
  document.getElementById("views").replaceChildren(...Object.entries(titles)
    .filter(([path]) => session.holder && (!needs[path] || session.may(needs[path])))
    .map(([path, title]) => h("a", {href: `#/${path}`, "aria-current": path === current && "page"}, title)));
  const user = session.holder?.name;
  const logInOrOut = user
    ? h("button", {type: "button", onclick: logOut, title: `Logged in with ${user}`}, "Log out")
    : session.holder && h("a", {class: "button", href: "#/keys", onclick: () => { if (view !== "keys") beforeLogin = location.hash || "#/"; }}, "Log in");
  document.getElementById("account").replaceChildren(...(logInOrOut ? [logInOrOut] : []));
}

/** Removes the user's data from the page, which must not wait for a node. */
function clearView() {
  ending.abort();
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  main.replaceChildren();
}

/** Continues without a key. */
function leave(warning) {
  clearView();
  session.disconnect();
  isKnown = false;
  logoutWarning = warning;
  showView();
}

async function logOut() {
  clearView();
  leave(await session.logOut());
}

connection.addEventListener("refused", async () => {
  if (await session.hasEnded()) leave("Your login has ended, or its key is no longer valid. Log in again.");
});
watchLogin(async () => {
  clearView();
  await session.resume();
  isKnown = false;
});
connection.addEventListener("lost", () => {
  if (!lost.hidden && !connection.substitute) return;
  const others = session.others.map(member => [" ", nodeLink(member.api, member.name)]);
  lost.replaceChildren(
    `${location.host} is not responding. The data below may be out of date. Reconnecting …`,
    ...(others.length ? [" You can also use:", ...others.flat()] : []));
  lost.hidden = false;
});
connection.addEventListener("open", async () => {
  const {substitute} = connection;
  lost.hidden = !substitute;
  if (substitute) {
    lost.replaceChildren(`${location.host} is not responding. Connected to `, nodeLink(substitute), ".");
    await session.loadClusterInfo().catch(() => {});
    document.getElementById("place").textContent = session.place;
  }
  if (isKnown) return;
  try {
    await session.identifyIfAllowed();
    isKnown = true;
    // The user may already be typing into the login form.
    if (session.holder || !main.querySelector("form.login")) showView({keepsFocus: true});
  } catch (error) {
    // A lost connection is tried again.
    if (!(error instanceof ConnectionLost)) notify(error.message, true);
  }
});
addEventListener("online", () => { if (!connection.isOpen) connection.open(); });
addEventListener("hashchange", () => showView());
addEventListener("session", () => { if (beforeLogin) location.hash = beforeLogin; else showView(); });

// A submitted login identifies the user itself.
main.addEventListener("submit", event => { isKnown ||= event.target.matches(".login"); });
// Following this link would replace the route.
document.querySelector(".skip").addEventListener("click", event => {
  event.preventDefault();
  main.focus();
});

session.resume();
