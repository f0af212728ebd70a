import type { z } from "zod";
import { deleteEntry, invalidateEntry, readEntry, writeEntry } from "../../../src/api/cache/entries.ts";
import { type ErrorCode, errorCodes } from "../../../src/api/errors.ts";
import { acquireLock, acquireLocks, checkFence, inspectLock, listLocks, releaseLock } from "../../../src/api/locks.ts";
import type { Operation } from "../../../src/api/operation.ts";
import { changeSettings, redriveQueue } from "../../../src/api/queues/control.ts";
import { publishBatch, publishMessage, receiveBatch, receiveMessage } from "../../../src/api/queues/messages.ts";
import { ackMessages, extendMessages, nackMessages } from "../../../src/api/queues/settlements.ts";
import { dropMessage, redriveMessage } from "../../../src/api/queues/single-messages.ts";
import { deadMessages, queueStatistics } from "../../../src/api/queues/views.ts";
import { acquirePermits, inspectSemaphore, releasePermits } from "../../../src/api/semaphores.ts";
import { closeSession, listSessions, openSession, renewSession } from "../../../src/api/sessions.ts";
import type { NativeOperationName, OperationRecord } from "../history.ts";
import { isOver } from "../requests.ts";
import type { Check, Violation } from "./violation.ts";

const operations: Readonly<Record<NativeOperationName, Operation<z.ZodType, z.ZodType>>> = {
  "locks.acquire": acquireLock,
  "locks.acquireAll": acquireLocks,
  "locks.release": releaseLock,
  "locks.inspect": inspectLock,
  "locks.list": listLocks,
  "sessions.open": openSession,
  "sessions.renew": renewSession,
  "sessions.close": closeSession,
  "sessions.list": listSessions,
  "fences.check": checkFence,
  "semaphores.acquire": acquirePermits,
  "semaphores.release": releasePermits,
  "semaphores.inspect": inspectSemaphore,
  "queues.publish": publishMessage,
  "queues.publishBatch": publishBatch,
  "queues.receive": receiveMessage,
  "queues.receiveBatch": receiveBatch,
  "queues.ack": ackMessages,
  "queues.nack": nackMessages,
  "queues.extend": extendMessages,
  "queues.configure": changeSettings,
  "queues.redrive": redriveQueue,
  "queues.drop": dropMessage,
  "queues.redriveMessage": redriveMessage,
  "queues.stats": queueStatistics,
  "queues.dead": deadMessages,
  "cache.read": readEntry,
  "cache.write": writeEntry,
  "cache.delete": deleteEntry,
  "cache.invalidate": invalidateEntry,
};
/** Any request may reach a starting, overloaded or stopping node. `bad_request` or `internal` would be a bug. */
const always: readonly ErrorCode[] = ["limit", "not_ready", "no_leader"];

/** Every response matches its operation's output schema or one of its errors, with the right status. */
export const checkAnswers: Check = ({ records }) =>
  records.flatMap((record) => {
    const what = record.type === "operation" ? problemWith(record) : undefined;
    return what === undefined ? [] : [{ rule: "answers are as documented", what, records: [record.n] } as Violation];
  });

function problemWith(record: OperationRecord): string | undefined {
  const { operation: name, status, code, output } = record;
  if (status === undefined) return undefined;
  // Only native requests record a status.
  const operation = operations[name as NativeOperationName];
  if (status === 200) {
    const parsed = operation.output.safeParse(output);
    return parsed.success ? undefined : `${name}: ${parsed.error.message}`;
  }
  // Only a retry can find that its grant has ended.
  if (name.includes(".acquire") && code === "not_held" && !isOver(record)) return `${name} returned ${code}`;
  const expected = [...operation.errors, ...always].filter((error) => errorCodes[error].status === status);
  return expected.some((error) => error === code) ? undefined : `${name} returned ${status} ${code}`;
}
