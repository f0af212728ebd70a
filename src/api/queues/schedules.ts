import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { duration, Name, text } from "../names.ts";
import { operation } from "../operation.ts";
import {
  confirmed,
  MessageData,
  messageOptions,
  numbered,
  numberedErrors,
  outlivesDelay,
  QueueName,
  readErrors,
} from "./fields.ts";
import { attributeOutputs } from "./declared.ts";

const Missed = z.enum(["once", "skip"], { error: 'must be "once" or "skip"' });
const Overlap = z.enum(["allow", "skip"], { error: 'must be "allow" or "skip"' });
const ScheduleName = { queue: QueueName, schedule: Name };

export const setSchedule = operation({
  name: "schedules.set",
  summary: "Publish a message on a cron schedule or at an interval. Replaces any schedule with the same name.",
  input: () =>
    z
      .strictObject({
        ...ScheduleName,
        /** Five fields, or six with seconds first. Give either this or `every`. */
        cron: text(limits.maxCronBytes).optional(),
        /** Fires at each multiple of this interval since the Unix epoch. */
        every: duration(limits.minScheduleIntervalMs, limits.maxScheduleIntervalMs).optional(),
        /** The time zone of `cron`: an IANA name, such as Asia/Jakarta. */
        zone: text(limits.maxZoneBytes).default("UTC"),
        /** Whether firings missed while there was no leader produce one message in total, or none. */
        missed: Missed.default("once"),
        /** `skip` publishes nothing while the schedule's last message waits or is in flight. */
        overlap: Overlap.default("allow"),
        data: MessageData,
        ...messageOptions,
        ...numbered,
      })
      .refine(outlivesDelay.check, outlivesDelay.params),
  output: () =>
    z.strictObject({
      status: z.literal("scheduled"),
      ...confirmed,
      schedule: z.string(),
      /** According to this node's clock. */
      next_at_ms: z.int(),
    }),
  errors: ["limit", ...numberedErrors],
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
  stores: true,
  payload: { member: "data" },
});

export const removeSchedule = operation({
  name: "schedules.remove",
  summary: "Remove a schedule. Messages that it has published are kept.",
  input: () => z.strictObject({ ...ScheduleName, ...numbered }),
  output: () => z.strictObject({ status: z.literal("removed"), ...confirmed, schedule: z.string() }),
  errors: ["not_found", ...numberedErrors],
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

export const listSchedules = operation({
  name: "schedules.list",
  summary: "List the schedules of a queue.",
  input: () => z.strictObject({ queue: QueueName }),
  output: () =>
    z.strictObject({
      ...confirmed,
      schedules: z
        .array(
          z.strictObject({
            schedule: z.string(),
            /** For an interval, text such as `@every 5s`. */
            cron: z.string(),
            /** Only for an interval. */
            every_ms: z.int().optional(),
            zone: z.string(),
            missed: Missed,
            /** Absent if overlaps are allowed. */
            overlap: z.literal("skip").optional(),
            /** With `overlap: "skip"`, the number of firings that were skipped since the last message. */
            skipped: z.int().optional(),
            data: z.unknown(),
            delay_ms: z.int(),
            priority: z.int(),
            ...attributeOutputs,
            expires_ms: z.int(),
            /**
             * The time of the latest firing, even if `overlap` skipped its message. Null if the schedule has not fired
             * yet.
             */
            fired_at_ms: z.int().nullable(),
            /** Null if the schedule will not fire again. */
            next_at_ms: z.int().nullable(),
          }),
        )
        .readonly(),
    }),
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});
