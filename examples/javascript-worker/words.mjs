import { serve } from "./worker.mjs";

await serve("words", (job) => {
  if (!job.payload.trim()) throw new Error("the text is empty");
  return { words: job.payload.trim().split(/\s+/).length };
});
