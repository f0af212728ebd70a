import { z } from "zod";
import { jobCommands } from "../core/jobs/batch.ts";
import { mayOverwrite, OPERATOR_COMMANDS, queuesOf } from "../core/jobs/commands.ts";
import { splitQueueKey } from "../core/jobs/fields.ts";
import { jobQuery } from "../core/jobs/queries.ts";
import { DecodeError } from "../core/kernel/bytes.ts";
import { limits } from "../core/kernel/limits.ts";
import { utf8Length } from "../core/kernel/utf8.ts";
import type { Field } from "../core/machine/fields.ts";
import { decode } from "../core/machine/variants.ts";
import { duration, integer, Name, NamePart, PageLimit, text } from "./names.ts";
import { EVERY_NAME, operation } from "./operation.ts";
import { numbered, numberedErrors, readErrors } from "./queues/fields.ts";
import { Base64Bytes, bytesOfField } from "./text/base64.ts";

// `mufakat/bullmq` sends commands and queries as base64, in the binary formats of src/core/jobs. The codecs of the Raft
// log therefore also decode and validate these requests.

const DEFAULT_PAGE = 100;
const DEFAULT_FAILURES = 20;

/** BullMQ's `prefix`. It decides the shard, and may be empty. */
const KeyPrefix = z.union([Name, z.literal("")]);
const MAX_BASE64_LENGTH = Math.ceil(limits.maxJobRequestBytes / 3) * 4;
/** Base64 text, or raw bytes if the field has arrived as the attachment of a binary frame. */
const Base64 = z
  .custom<string | Uint8Array>(
    (value) =>
      typeof value === "string"
        ? value.length <= MAX_BASE64_LENGTH
        : value instanceof Uint8Array && value.length <= limits.maxJobRequestBytes,
    {
      error: ({ input }) =>
        typeof input === "string" || input instanceof Uint8Array
          ? `must be at most ${limits.maxJobRequestBytes} bytes, as base64 or as an attachment`
          : "must be base64",
    },
  )
  .meta({ type: "string", maxLength: MAX_BASE64_LENGTH });
const Results = z
  .custom<string | Base64Bytes>((value) => typeof value === "string" || value instanceof Base64Bytes)
  .meta({ type: "string" });

function base64Encoded<Value>(field: Field<Value>) {
  return Base64.transform((base64, context) => {
    try {
      return decode(field, bytesOfField(base64));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      context.issues.push({ code: "custom", message: `is not from mufakat/bullmq: ${error.message}`, input: base64 });
      return z.NEVER;
    }
  });
}

export const executeJobs = operation({
  name: "jobs.execute",
  summary:
    "Run commands of `mufakat/bullmq` in order. The reply has the results of those that ran; send the others again.",
  input: () =>
    z
      .strictObject({ key_prefix: KeyPrefix, commands: base64Encoded(jobCommands), ...numbered })
      .transform(({ key_prefix: prefix, commands, request_id }) => ({
        prefix,
        commands,
        request_id,
        queues: [...new Set(commands.flatMap(queuesOf))].map((queue) => `${prefix}:${queue}`),
        /** The names of the commands in this batch that need the operator role. */
        acts: commands
          .filter(({ type }) => OPERATOR_COMMANDS.has(type))
          .map((act) => (act.type === "sweep" ? `${act.action} ${act.state}` : commandName(act))),
      })),
  output: () => z.strictObject({ results: Results }),
  errors: numberedErrors,
  access: {
    role: "writer",
    scope: "jobs",
    names: ({ queues }) => queues,
    raised: {
      role: "operator",
      what: "Pausing a job queue, or changing its jobs or events in bulk,",
      when: ({ acts }) => acts.length > 0,
    },
    spared: "renewals",
  },
  retry: "request_id",
  overwrites: ({ commands }) => mayOverwrite(commands),
  audit: ["queues", "acts"],
  reserved: "renewals",
  stores: true,
  attaches: ["commands", "results"],
});

function commandName(act: { readonly type: string; readonly paused?: boolean }): string {
  return act.paused === false ? "resume" : act.type;
}

export const queryJobs = operation({
  name: "jobs.ask",
  summary: "Answer a query of `mufakat/bullmq`. With `wait`, wait until there is work, an event or a cancellation.",
  input: () =>
    z.strictObject({
      key_prefix: KeyPrefix,
      // A query that names no queue cannot be checked against the token's grants. It is therefore allowed only with a
      // limit of 0, which reveals only that the shard serves jobs.
      question: base64Encoded(jobQuery).refine((query) => "queue" in query || query.limit === 0, {
        error: "must name a queue: use jobs.list",
      }),
      wait: duration(0, limits.maxWaitMs).default(0),
    }),
  output: () => z.strictObject({ answer: z.string() }),
  errors: readErrors,
  access: {
    role: "reader",
    scope: "jobs",
    names: ({ key_prefix, question: query }) => ("queue" in query ? [`${key_prefix}:${query.queue}`] : []),
  },
  retry: "read",
  audit: false,
});

export const jobQueueFigures = {
  queue: z.string(),
  paused: z.boolean(),
  /** Includes the jobs that have a priority. */
  waiting: z.int(),
  delayed: z.int(),
  waiting_children: z.int(),
  active: z.int(),
  completed: z.int(),
  failed: z.int(),
  /** How long the oldest waiting job has been ready to run, or 0. */
  oldest_waiting_ms: z.int(),
  /** Present if the queue has jobs to run, is not paused, and lists no worker. */
  no_worker: z.literal(true).optional(),
  /** Present if the queue has reached its size limit, and refuses new jobs. */
  full: z.literal(true).optional(),
  /** The counts since the queue was created. They include the jobs that have been removed. */
  totals: z.strictObject({
    completed: z.int(),
    failed: z.int(),
    stalled: z.int(),
    /** `retried` counts the failed attempts that were not a job's last. */
    added: z.int().optional(),
    retried: z.int().optional(),
  }),
};

export const listJobQueues = operation({
  name: "jobs.list",
  summary: "List job queues by `PREFIX:NAME`, with their counts, a page at a time.",
  input: () =>
    z.strictObject({
      /** Only the queues whose `PREFIX:NAME` starts with this text are listed. */
      prefix: NamePart.default(""),
      /** The last name of the previous page. */
      after: z
        .string()
        .max(2 * limits.maxNameBytes + 1)
        .default(""),
      limit: PageLimit.default(DEFAULT_PAGE),
    }),
  output: () =>
    z.strictObject({
      queues: z.array(z.strictObject(jobQueueFigures)).readonly(),
      /** The `after` of the next page, if there is one. */
      next: z.string().optional(),
    }),
  errors: readErrors,
  // The request names no queue to check. Instead, the reply leaves out the queues that the token may not see.
  access: { role: "reader", scope: "jobs", names: () => [] },
  retry: "read",
  audit: false,
});

export const listJobFailures = operation({
  name: "jobs.failures",
  summary: "List the failed jobs that a job queue keeps, latest first.",
  input: () =>
    z.strictObject({
      queue: text(2 * limits.maxNameBytes + 1)
        .regex(/:[^:]+$/, { error: "must be PREFIX:NAME, such as bull:mail" })
        .refine((key) => utf8Length(splitQueueKey(key).queue) <= limits.maxNameBytes, {
          error: `must have a NAME of at most ${limits.maxNameBytes} bytes`,
        }),
      limit: PageLimit.default(DEFAULT_FAILURES),
    }),
  output: () =>
    z.strictObject({
      queue: z.string(),
      failures: z
        .array(
          z.strictObject({
            id: z.string(),
            name: z.string(),
            reason: z.string(),
            attempts: z.int(),
            failed_at_ms: z.int(),
          }),
        )
        .readonly(),
    }),
  errors: readErrors,
  access: { role: "reader", scope: "jobs", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
});

const JobBound = z.strictObject({
  /** 0 stands for no bound. */
  max_bytes: z.int(),
  /** Present if an interrupted change has reached only some shards. Repeat that change. */
  partial: z.literal(true).optional(),
});

export const readJobBound = operation({
  name: "jobs.bound",
  summary: "Get the size at which a job queue refuses new jobs.",
  input: () => z.strictObject({}),
  output: () => JobBound,
  errors: readErrors,
  access: { role: "reader", scope: "jobs", names: () => [] },
  retry: "read",
  audit: false,
});

export const changeJobBound = operation({
  name: "jobs.setBound",
  summary: "Bound the bytes of each job queue's jobs, in any state. 0 removes the bound.",
  input: () => z.strictObject({ max_bytes: integer(0, limits.maxKeptJobBytes) }),
  output: () => JobBound,
  errors: numberedErrors.filter((code) => code !== "stale_request"),
  access: { role: "operator", scope: "jobs", names: () => [EVERY_NAME] },
  retry: "unsafe",
  overwrites: true,
  audit: ["max_bytes"],
});
