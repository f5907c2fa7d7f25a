// Modal dialogs and notifications.

import {h, noteFocus} from "./dom.js";

/**
 * Shows a dialog and returns its form's values, or null if the user cancels.
 * @param fields elements with a `name` inside, such as `field` makes.
 * @param other a further action, for which the fields do not matter; the answer is then "other".
 */
export function ask(title, {text, fields = [], action = "OK", danger = false, other}) {
  return new Promise(resolve => {
    let answer = null;
    const restoreFocus = noteFocus();
    const close = value => {
      answer = value;
      dialog.close();
    };
    const form = h("form", {
      onsubmit: event => {
        event.preventDefault();
        close(Object.fromEntries(new FormData(form)));
      },
    },
    h("h2", {id: "question"}, title), text && h("p", {}, text), fields,
    h("p", {class: "buttons"},
      other && h("button", {type: "button", class: "other", onclick: () => close("other")}, other),
      h("button", {type: "button", onclick: () => dialog.close()}, "Cancel"),
      h("button", {class: danger ? "danger" : "primary"}, action)));
    const dialog = h("dialog", {
      "aria-labelledby": "question",
      onclose: () => {
        dialog.remove();
        restoreFocus();
        resolve(answer);
      },
    }, form);
    document.body.append(dialog);
    dialog.showModal();
  });
}

/** A control with its label. */
export const field = (label, control, hint) =>
  h("label", {class: "field"}, h("span", {}, label), control, hint && h("small", {}, hint));

/** Removes the error notifications. */
export function dismissErrors() {
  for (const notice of document.querySelectorAll(".notice.error")) notice.remove();
}

/** Shows a notification for a few seconds. An error stays until it is dismissed or the view changes. */
export function notify(text, isError = false) {
  const notice = h("p", {class: isError ? "notice error" : "notice"}, text,
    h("button", {"aria-label": "Dismiss", onclick: () => notice.remove()}, "×"));
  document.getElementById("notices").append(notice);
  if (!isError) setTimeout(() => notice.remove(), 6000);
}
