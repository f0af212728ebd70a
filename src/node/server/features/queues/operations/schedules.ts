import { ApiError, badField } from "../../../../../api/errors.ts";
import { type JsonBytes, JsonText } from "../../../../../api/json-text.ts";
import { shownName } from "../../../../../api/names.ts";
import { listSchedules, removeSchedule, setSchedule } from "../../../../../api/queues/schedules.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import { intervalMsOf, intervalText } from "../../../../../core/queue/intervals.ts";
import type { ScheduleView } from "../../../../../core/queue/types.ts";
import { intervalIn, storedSpelling } from "../schedules/cron-spellings.ts";
import { nextInstantOf } from "../schedules/next-instant.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { newMessage } from "./messages.ts";
import { changeOptions, type QueueStore } from "./store.ts";
import { attributeFields } from "../../../../../api/queues/declared.ts";

/** Handlers for schedules (rule T3). A schedule is validated before it reaches the backend. */
export function scheduleOperations(register: Register, store: QueueStore): void {
  register(setSchedule, async ({ queue, schedule: id, zone, missed, overlap, request_id, ...input }, context) => {
    const cron = expressionOf(input, zone, `${queue} ${id}`);
    const nextAtMs = firstInstant(cron, zone, store.wallMs());
    const { dedupeId: _none, ...message } = newMessage(input);
    const schedule = { id, cron, zone, missed, message, ...(overlap === "skip" && { overlap }) };
    await store.backend.setSchedule(queue, schedule, changeOptions(request_id, context));
    return { status: "scheduled" as const, queue, ...store.confirmed(), schedule: id, next_at_ms: nextAtMs };
  });

  register(removeSchedule, async ({ queue, schedule, request_id }, context) => {
    if (await store.backend.removeSchedule(queue, schedule, changeOptions(request_id, context))) {
      return { status: "removed" as const, queue, ...store.confirmed(), schedule };
    }
    throw new ApiError("not_found", { message: `The queue has no schedule ${shownName(schedule)}.` });
  });

  register(listSchedules, async ({ queue }, { signal }) => {
    const schedules = await store.backend.schedules(queue, { signal });
    return { queue, ...store.confirmed(), schedules: schedules.map((view) => scheduleOutput(view, store.wallMs())) };
  });
}

/**
 * The form of a cron expression. It is checked before parsing, because the parser's own error message offers a seventh
 * field for the year.
 */
const cronForm = /^\s*(@\w+|(\S+\s+){4,5}\S+)\s*$/;
const FIELDS = "it needs 5 or 6 fields (with 6, the first is seconds), or a name such as @daily";

/**
 * The cron expression to store, or the text of the interval.
 *
 * @param seed identifies the schedule
 * @throws {ApiError} naming the invalid field and the reason
 */
function expressionOf(
  { cron, every }: { readonly cron?: string | undefined; readonly every?: number | undefined },
  zone: string,
  seed: string,
): string {
  if (every !== undefined && cron !== undefined) throw badField("every", "cannot be combined with `cron`");
  const everyMs = every ?? intervalIn(cron ?? "");
  if (everyMs !== undefined) {
    if (zone !== "UTC") throw badField("zone", "applies only to `cron` with times: an interval has no time zone");
    return intervalText(everyMs);
  }
  if (cron === undefined) throw badField("cron", "is required, unless `every` gives an interval");
  // Check the zone first: the parser would report a bad zone as a bad expression.
  attempt(
    "zone",
    "is not the name of a time zone, such as Asia/Jakarta",
    () => new Intl.DateTimeFormat("en", { timeZone: zone }),
  );
  if (/^\s*(CRON_)?TZ=/.test(cron)) throw badField("cron", "cannot name a time zone: give it as `zone`");
  // The parser would accept a date as a one-off schedule.
  if (cron.includes(":")) throw badField("cron", "is not a cron expression");
  if (!cronForm.test(cron)) throw badField("cron", `is not a cron expression: ${FIELDS}`);
  const stored = attempt("cron", "is not a cron expression", () => storedSpelling(cron, seed), true);
  if (stored.length <= limits.maxCronBytes) return stored;
  throw badField("cron", `exceeds ${limits.maxCronBytes} bytes once its steps are written as ranges, such as 0-59/5`);
}

/** @throws {ApiError} */
function firstInstant(cron: string, zone: string, nowMs: number): number {
  const next = attempt("cron", "is not a cron expression", () => nextInstantOf(cron, zone)(nowMs), true);
  if (next === undefined) throw badField("cron", "is never due");
  return next;
}

function attempt<T>(field: string, refusal: string, work: () => T, saysWhy = false): T {
  try {
    return work();
  } catch (error) {
    const reason = error instanceof Error ? error.message.replace(/^Cron\w*: /, "").slice(0, 200) : "";
    throw badField(field, saysWhy && reason !== "" ? `${refusal}: ${reason}` : refusal);
  }
}

function scheduleOutput(view: ScheduleView<JsonBytes>, nowMs: number) {
  const { id, cron, zone, missed, message, firedAtMs, overlap, skipped } = view;
  return {
    schedule: id,
    cron,
    zone,
    missed,
    data: new JsonText(message.body),
    delay_ms: message.delayMs,
    priority: message.priority,
    ...attributeFields(message),
    expires_ms: message.expiresMs,
    fired_at_ms: firedAtMs ?? null,
    next_at_ms: nextInstant(cron, zone, nowMs),
    every_ms: intervalMsOf(cron),
    overlap,
    skipped,
  };
}

/**
 * The schedule's next due time, or null if it has none. Also null for an expression that only another version can
 * parse, so that one schedule cannot fail the whole listing.
 */
function nextInstant(cron: string, zone: string, nowMs: number): number | null {
  try {
    return nextInstantOf(cron, zone)(nowMs) ?? null;
  } catch {
    return null;
  }
}
