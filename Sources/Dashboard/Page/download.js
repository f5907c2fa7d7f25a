// Saves what a job or a service produced as a file.

import {h} from "./dom.js";

/** The fixed media type keeps a browser from rendering the content, which would have the dashboard's origin. */
export function save(name, parts) {
  const url = URL.createObjectURL(new Blob(parts, {type: "application/octet-stream"}));
  h("a", {href: url, download: name}).click();
  setTimeout(() => URL.revokeObjectURL(url), 10000);
}

export function fromBase64(text) {
  const characters = atob(text);
  return new Uint8Array(characters.length).map((_, index) => characters.charCodeAt(index));
}
