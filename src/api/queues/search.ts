import { z } from "zod";
import type { SearchCursor } from "../../core/search/message-cursor.ts";
import { Switch } from "../names.ts";
import { operation } from "../operation.ts";
import {
  checkFilter,
  dryRunStart,
  ErrorGroups,
  filterInputs,
  SearchOrder,
  searchProgress,
  selectsByError,
  withConditions,
} from "../search.ts";
import {
  changeErrors,
  confirmed,
  MessageId,
  MessageState,
  Page,
  QueueName,
  readErrors,
  shownMessage,
} from "./fields.ts";

const DEFAULT_MATCHES = 100;
const cursorError = "must be the `next` of an earlier reply";

export function cursorText({ section, position, lastNumber, lastDeath, searchId }: SearchCursor): string {
  return [section, position, lastNumber, lastDeath, searchId].join(".");
}

const Cursor = z.string({ error: cursorError }).transform((text, context): SearchCursor => {
  const numbers = /^\d{1,2}(\.\d{1,16}){4}$/.test(text) ? text.split(".").map(Number) : [Number.NaN];
  const [section = 0, position = 0, lastNumber = 0, lastDeath = 0, searchId = 0] = numbers;
  if (numbers.every(Number.isSafeInteger)) return { section, position, lastNumber, lastDeath, searchId };
  context.issues.push({ code: "custom", message: cursorError, input: text });
  return z.NEVER;
});

/**
 * `since_ms` and `until_ms` compare with a message's `dead_at_ms`, or else with its publish time. For an SQS message,
 * the conditions on data apply to its body.
 */
const search = {
  queue: QueueName,
  ...filterInputs,
  /** The `next` of the previous reply. Keep the other fields unchanged. */
  after: Cursor.optional(),
};

const FoundMessage = z.strictObject({
  state: MessageState,
  ...shownMessage,
  /** When it became a dead letter. Absent if the shard did not record such times yet. */
  dead_at_ms: z.int().optional(),
});

export const searchMessages = operation({
  name: "queues.search",
  summary: "Find messages by their data, their last failure or their time.",
  input: () =>
    z
      .strictObject({
        ...search,
        id: MessageId.optional(),
        /** Without it, all states are searched. */
        state: MessageState.optional(),
        /** The order within each state and priority. `newest` begins with the dead letters, the latest failure first. */
        order: SearchOrder.default("oldest"),
        /** The most matches in one reply. */
        limit: Page.default(DEFAULT_MATCHES),
      })
      .superRefine(checkFilter),
  output: () =>
    z.strictObject({
      ...confirmed,
      messages: z.array(FoundMessage).readonly(),
      ...searchProgress,
    }),
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
  payload: { member: "value" },
  returnsPayload: true,
});

export const groupErrors = operation({
  name: "queues.errors",
  summary: "Count a queue's dead letters, or its failed messages in another state, by their error.",
  input: () => z.strictObject({ ...search, state: MessageState.default("dead") }).superRefine(checkFilter),
  output: () => z.strictObject({ ...confirmed, groups: ErrorGroups, ...searchProgress }),
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
  payload: { member: "value" },
});

const change = {
  ...search,
  /** Count the matches, and change nothing. */
  dry_run: Switch.default(false),
};
const Changed = z.strictObject({
  ...confirmed,
  /** The messages that this request has changed, or would change without `dry_run`. */
  count: z.int(),
  /** The matches that were in flight, or changed their state before the request could act. */
  skipped: z.int(),
  /**
   * A retry with the same `Idempotency-Key` gets this reply again. Without it, as for a queue in Redis, a retry goes on
   * with the remaining matches, and does not count those that the first attempt has changed.
   */
  remembered: z.literal(true).optional(),
  ...dryRunStart,
  ...searchProgress,
});
const AUDITED = ["queue", "conditions", "field", "since_ms", "until_ms", "dry_run", "count", "skipped"] as const;

export const redriveMatches = operation({
  name: "queues.redriveMatches",
  summary: "Make the dead letters that match a filter ready again.",
  input: () => z.strictObject(change).superRefine(checkFilter).transform(withConditions),
  output: () => Changed,
  errors: changeErrors,
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  retry: "key",
  overwrites: ({ dry_run }) => !dry_run,
  audit: AUDITED,
  payload: { member: "value" },
});

export const dropMatches = operation({
  name: "queues.dropMatches",
  summary: "Drop the ready, delayed and dead messages that match a filter.",
  input: () =>
    z
      .strictObject({
        ...change,
        /** Without a state, a filter by error selects only dead letters. Other filters select all three states. */
        state: z.enum(["ready", "delayed", "dead"], { error: 'must be "ready", "delayed" or "dead"' }).optional(),
        /** Set this together with `state` to drop all messages in that state, without any other condition. */
        all: Switch.default(false),
      })
      .superRefine(checkFilter)
      .refine((input) => withConditions(input).conditions.length > 0 || (input.all && input.state !== undefined), {
        error:
          "or `anywhere`, `field`, `error`, `error_group`, `since_ms` or `until_ms` is required: a purge drops all messages",
        path: ["text"],
      })
      .transform((input) => ({
        ...withConditions(input),
        state: input.state ?? (selectsByError(input) ? ("dead" as const) : undefined),
      })),
  output: () => Changed,
  errors: changeErrors,
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  retry: "key",
  overwrites: ({ dry_run }) => !dry_run,
  audit: [...AUDITED, "state"],
  payload: { member: "value" },
});
