// Reads the output of an attempt that has ended, with the times at which it was written.

import {connection} from "./connection.js";
import {fromBase64} from "./download.js";

export const STREAMS = ["stdout", "stderr"];

/** Decodes an output chunk to bytes. */
export const bytesOf = ({data, encoding}) => encoding === "base64" ? fromBase64(data) : new TextEncoder().encode(data);

/**
 * Returns chunks, each with its `stream`, `bytes`, `offset` and, if known, the time `at`. The times decide the order between the streams.
 * @param isWanted ends the reading early by returning false.
 */
export async function readLog(jobID, attempt, isWanted) {
  const [out, errors] = await Promise.all(STREAMS.map(stream => readStream({job_id: jobID, attempt, stream}, isWanted)));
  // Sorting would reorder a stream whose clock was set back.
  const merged = [];
  while (out.length && errors.length) merged.push((errors[0].at < out[0].at ? errors : out).shift());
  return [...merged, ...out, ...errors];
}

async function readStream(source, isWanted) {
  const chunks = [];
  for (let part = {offset: 0}; !part.eof && isWanted();) {
    part = await connection.call("job.logs", {...source, offset: part.offset, times: true});
    const bytes = bytesOf(part);
    const marks = part.times?.length ? part.times : [{index: 0}];
    chunks.push(...marks.map(({index, at}, number) => ({
      stream: source.stream, bytes: bytes.subarray(index, marks[number + 1]?.index), offset: part.offset - bytes.length + index,
      at: at && Date.parse(at),
    })));
  }
  return chunks;
}
