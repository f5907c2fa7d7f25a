// The end of a failed job's standard output, where many programs report their errors.

import {connection} from "./connection.js";
import {bytesOf} from "./storedlog.js";
import {plainText} from "./terminal.js";

const MOST_CHARACTERS = 200;

/** Returns up to `count` lines that are not empty; none if the job is gone, or its last lines are very long. */
export async function lastOutput(id, count) {
  const log = await connection.call("job.logs", {job_id: id, tail: 10, limit: 65536}).catch(() => null);
  if (!log?.eof) return [];
  const lines = plainText(new TextDecoder().decode(bytesOf(log))).split("\n").filter(line => line.trim());
  return lines.slice(-count).map(line => line.length > MOST_CHARACTERS ? `…${line.slice(-MOST_CHARACTERS)}` : line);
}
