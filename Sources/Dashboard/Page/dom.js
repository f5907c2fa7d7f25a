// Elements from data. Text stays text: nothing here, or anywhere in the page, reads markup from a string.

/** An element with attributes, listeners (`onclick: f`) and children: elements, texts, arrays of them, or null. */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === false || value === null || value === undefined) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(3).filter(child => child !== null && child !== undefined && child !== false));
  return element;
}

/** An SVG element, with an optional tooltip. */
export function shape(tag, attributes, title) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (title) element.append(shape("title", {}));
  if (title) element.firstChild.textContent = title;
  return element;
}

const shown = new WeakMap();

// A press is no click if its element is replaced or moved before the release, so lists wait for that. Not for longer than
// this, because the release does not always reach the page.
const LONGEST_PRESS_MS = 5000;
/** During a press: the latest arguments of `showList` for each parent. */
let postponed = null;
let pressTimer;

function postponeLists(milliseconds) {
  postponed ??= new Map();
  clearTimeout(pressTimer);
  pressTimer = setTimeout(() => {
    const calls = postponed;
    postponed = null;
    for (const call of calls.values()) showList(...call);
  }, milliseconds);
}

const isPress = event => event instanceof PointerEvent || event.key === " " && !event.repeat;
for (const type of ["pointerdown", "keydown"]) {
  addEventListener(type, event => isPress(event) && postponeLists(LONGEST_PRESS_MS), {capture: true});
}
// The click follows the release in the same task, and so comes before the timer.
for (const type of ["pointerup", "pointercancel", "keyup"]) {
  addEventListener(type, event => isPress(event) && postponeLists(0), {capture: true});
}

/**
 * Renders one child of `parent` per item. Unchanged items keep their elements, with focus, selection and open menus; a
 * replaced element passes the focus to the same control in its replacement. While a pointer or the space bar is down,
 * nothing changes until its release.
 */
export function showList(parent, items, keyOf, render) {
  if (postponed) {
    postponed.set(parent, [parent, items, keyOf, render]);
    return;
  }
  const restoreFocus = parent.contains(document.activeElement) ? noteFocus() : null;
  const keys = new Set(items.map(keyOf));
  const old = new Map();
  for (const child of [...parent.children]) {
    const {key} = shown.get(child) ?? {};
    if (keys.has(key)) old.set(key, child); else child.remove();
  }
  let next = parent.firstElementChild;
  for (const item of items) {
    const key = keyOf(item);
    const text = JSON.stringify(item);
    let child = old.get(key);
    if (child && shown.get(child).text !== text) {
      const successor = remember(render(item), key, text);
      if (next === child) next = successor;
      child.replaceWith(successor);
      child = successor;
    }
    child ??= remember(render(item), key, text);
    if (child === next) next = next.nextElementSibling; else parent.insertBefore(child, next);
  }
  restoreFocus?.();
}

function remember(element, key, text) {
  shown.set(element, {key, text});
  return element;
}

/** What identifies a control across redraws. Its position does not: Enter would then trigger another action. */
const purposeOf = control => control.dataset.control ?? control.href ?? control.ariaLabel ?? control.textContent;

const controlsLike = (control, item) =>
  [...item.querySelectorAll(control.localName)].filter(other => purposeOf(other) === purposeOf(control));

/**
 * Returns a function that restores the focus if `showList` has moved or replaced its item in the meantime. If the control
 * is gone, the item gets the focus. If the item is gone, the browser continues from where it was.
 */
export function noteFocus() {
  const control = document.activeElement;
  let item = control;
  while (item && !shown.has(item)) item = item.parentElement;
  const parent = item?.parentElement;
  return () => {
    if (!parent || document.activeElement !== document.body) return;
    const successor = [...parent.children].find(child => shown.get(child).key === shown.get(item).key);
    if (!successor) return;
    const matches = controlsLike(control, successor);
    const target = matches[controlsLike(control, item).indexOf(control)] ?? matches[0] ?? successor;
    if (!target.matches("a, button, input, [tabindex]")) target.tabIndex = -1;
    // The user may have scrolled away.
    target.focus({preventScroll: true});
  };
}

/** A list of class `name` that shows its first `limit` items, and the others on request. */
export function shortList(name, limit, keyOf, render) {
  const [first, rest, summary] = [h("ul", {class: name}), h("ul", {class: name}), h("summary")];
  const more = h("details", {hidden: true}, summary, rest);
  return {
    element: h("div", {}, first, more),
    show(items) {
      showList(first, items.slice(0, limit), keyOf, render);
      showList(rest, items.slice(limit), keyOf, render);
      more.hidden = items.length <= limit;
      summary.textContent = `${items.length - limit} more`;
    },
  };
}

/**
 * A table whose rows are given later, to `showList` with its `tBodies[0]`.
 * @param columns their headings; an empty one is of actions.
 */
export function table(label, columns) {
  const headings = columns.map(name =>
    name ? h("th", {scope: "col"}, name) : h("td", {}));
  return h("table", {"aria-label": label}, h("thead", {}, h("tr", {}, headings)), h("tbody"));
}

/** A list of `[name, value]`, without those that have no value. */
export const facts = pairs => h("dl", {}, pairs.filter(([, value]) => value).map(([name, value]) =>
  h("div", {}, h("dt", {}, name), h("dd", {}, value))));

/** A cell that names its column where there is no room for headings. */
export const cell = (label, ...children) => h("td", {"data-label": label}, children);

export const number = (label, value, href, ...more) =>
  h("td", {"data-label": label, class: value ? "number" : "number none"},
    value && href ? h("a", {href}, value) : value, more);
