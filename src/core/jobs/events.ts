import { limits } from "../kernel/limits.ts";
import { blob, constant, type Fields, list, oneOf, string, type ValueOf, varint } from "../machine/fields.ts";
import { type Tagged, union, type Variant, variant } from "../machine/variants.ts";
import { JOB_STATES } from "./fields.ts";

function event<const Type extends string, Named extends Fields>(
  code: number,
  type: Type,
  fields: Named,
): Variant<Tagged<Type, Named, "event">> {
  return variant({ tag: "event", type, code, fields });
}

const jobId = string;
/** BullMQ says `wait` in a `removed` event, and `waiting` elsewhere. */
const prev = oneOf([undefined, "wait", ...JOB_STATES]);

/**
 * An event's fields have BullMQ's names, so those that are not undefined form the entry of BullMQ's event stream. Only
 * `custom` differs: its `fields` are the entry, as alternating names and values.
 */
export const jobEvent = union(
  [
    event(0, "custom", { fields: list(string, 0, 2 * limits.maxJobsPerStep) }),
    event(1, "added", { jobId, name: string }),
    event(2, "waiting", { jobId, prev }),
    event(3, "delayed", { jobId, delay: varint }),
    event(4, "waiting-children", { jobId, prev }),
    event(5, "active", { jobId, prev: constant("waiting") }),
    event(6, "progress", { jobId, data: blob }),
    event(7, "completed", { jobId, returnvalue: blob, prev: constant("active") }),
    event(8, "failed", { jobId, failedReason: blob, prev: constant("active") }),
    event(9, "retries-exhausted", { jobId, attemptsMade: varint }),
    event(10, "stalled", { jobId }),
    event(11, "removed", { jobId, prev }),
    event(12, "duplicated", { jobId }),
    event(13, "deduplicated", { jobId, deduplicationId: string, deduplicatedJobId: string }),
    event(14, "cleaned", { count: varint }),
    event(15, "drained", {}),
    event(16, "paused", {}),
    event(17, "resumed", {}),
  ],
  "event",
);
export type JobEvent = ValueOf<typeof jobEvent>;
