// The artifacts of a job. They come over the WebSocket, so that downloads also work after a failover.

import {connection} from "./connection.js";
import {notify} from "./dialog.js";
import {h, shortList} from "./dom.js";
import {fromBase64, save} from "./download.js";
import {size} from "./format.js";

const SHOWN = 20;

/** Returns the elements that list a job's artifacts. */
export async function describeArtifacts({id, artifacts: declared}, hasEnded) {
  if (!declared?.length) return [];
  const files = hasEnded ? (await connection.call("job.artifacts", {job_id: id})).files.filter(file => !file.directory) : [];
  const list = shortList("artifacts", SHOWN, file => file.path, file => item(id, file));
  list.show(files);
  const absence = `${hasEnded ? "No files were collected from" : "Collected when the job ends"}: ${declared.join(", ")}`;
  return [h("h2", {}, "Artifacts"), files.length ? list.element : h("p", {class: "none"}, absence)];
}

function item(id, {path, size: bytes, chunks}) {
  const progress = h("progress", {max: chunks.length || 1, hidden: true, "aria-label": `Download of ${path}`});
  const download = async () => {
    if (!progress.hidden) return;
    progress.hidden = false;
    try {
      const parts = [];
      for (const chunk of chunks) {
        progress.value = parts.length;
        const [data] = await connection.call("files.get", {job_id: id, chunks: [chunk]});
        parts.push(new Blob([fromBase64(data)]));
      }
      save(path.split("/").at(-1), parts);
    } catch (error) {
      notify(`Cannot download ${path}: ${error.message}`, true);
    }
    progress.hidden = true;
  };
  return h("li", {}, h("button", {type: "button", onclick: download, "aria-label": `Download ${path}`}, "Download"),
    h("span", {class: "id"}, path), h("small", {}, size(bytes)), progress);
}
