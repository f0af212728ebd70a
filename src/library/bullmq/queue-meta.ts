import type { CommandOf } from "../../core/jobs/commands.ts";
import { toNumber, warnOfNonNumbers } from "./numbers.ts";

/** Converts a queue's metadata. A global limit that is no number is removed. */
export function toMetaFields(values: Record<string, string | number>): CommandOf<"setMeta">["fields"] {
  const { concurrency, max, duration } = values;
  warnOfNonNumbers("A queue's", {
    "global concurrency": concurrency,
    "streams.events.maxLen": values["opts.maxLenEvents"],
  });
  warnOfNonNumbers("A global rate limit's", { max, duration: max && (duration ?? NaN) });
  return Object.entries(values).flatMap(([name, value]): CommandOf<"setMeta">["fields"] => {
    const number = toNumber(value);
    if (name !== "concurrency" && name !== "max" && name !== "duration") return [{ name, value: String(value) }];
    // Without its stored duration, a rate limit would limit nothing.
    if (number === undefined)
      return name === "duration" && toNumber(max) !== undefined ? [] : [{ name, value: undefined }];
    // Redis ignores the sign of a duration. A fraction must not become 0, which would stop the queue.
    return [{ name, value: String(name === "duration" ? Math.abs(number) : Math.floor(number) || Math.ceil(number)) }];
  });
}
