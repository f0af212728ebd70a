import type { CommandOf } from "../jobs/commands.ts";
import { toNumber, warnOfNonNumbers } from "./numbers.ts";

/** Converts a queue's metadata. A global limit that is no number is removed. */
export function toMetaFields(values: Record<string, string | number>): CommandOf<"setMeta">["fields"] {
  const { concurrency, max, duration } = values;
  warnOfNonNumbers("A queue's", {
    "global concurrency": concurrency,
    "streams.events.maxLen": values["opts.maxLenEvents"],
  });
  warnOfNonNumbers("A global rate limit's", { max, duration: max && (duration ?? NaN) });
  return Object.entries(values).map(([name, value]) => {
    const number = toNumber(value);
    // Redis ignores the sign. The table takes "NaN" for no duration.
    if (name === "duration") return { name, value: String(Math.abs(number ?? NaN)) };
    if (name !== "concurrency" && name !== "max") return { name, value: String(value) };
    // A fraction must not become 0, which would stop the queue.
    return { name, value: number === undefined ? undefined : String(Math.floor(number) || Math.ceil(number)) };
  });
}
