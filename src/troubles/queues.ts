import { isFull } from "../core/kernel/full-queue.ts";
import { limits } from "../core/kernel/limits.ts";
import type { Output } from "../library/client/operations.ts";
import { bytes, count, duration, exact, plural } from "../api/text/figures.ts";
import { type Obstacles, type Refusal, refusalsOf } from "./obstacles.ts";
import { describeBacklog, OLD_BACKLOG_MS, sentences, type Trouble } from "./trouble.ts";

export type Queue = Output<"queues.list">["queues"][number];

export interface QueueFacts {
  readonly obstacles: Obstacles;
  /** Whether this is the SQS dead-letter queue of other queues. Their dead letters are ready messages here. */
  readonly holdsDeadLetters: boolean;
  readonly settings?: Output<"queues.settings"> | undefined;
  readonly push?: Output<"queues.push">["push"] | undefined;
  readonly schedules?: Output<"schedules.list">["schedules"] | undefined;
}

type Finding = Omit<Trouble, "subsystem" | "name">;

export function queueTroubles(queue: Queue, facts: QueueFacts): Trouble[] {
  const { queue: name, dead } = queue;
  const findings: (Finding | false | undefined)[] = [
    fullness(queue, refusalsOf(facts.obstacles, "queues", name)),
    dead > 0 && { kind: "dead", state: "dead", weight: dead, detail: `${plural(dead, "message")} failed or expired.` },
    standstill(queue, facts),
    skippedTicks(queue, facts),
  ];
  return findings.flatMap((finding) => (finding ? { subsystem: "queues", name, ...finding } : []));
}

/** A queue with room for a message like its others may still refuse a batch, or a large message. */
function fullness(queue: Queue, refusals: readonly Refusal[]): Finding | undefined {
  const { max_messages: maxMessages = 0, max_bytes: maxBytes = 0 } = queue;
  const messages = queue.ready + queue.delayed + queue.in_flight + queue.dead;
  const tooLarge = refusals.find(
    (each) => messages + each.items > (maxMessages || Infinity) || queue.bytes + each.bytes > (maxBytes || Infinity),
  );
  if (!isFull(queue) && tooLarge === undefined) return undefined;
  const used = [
    maxMessages > 0 && `${count(messages)} of at most ${plural(maxMessages, "message")}`,
    maxBytes > 0 && `${bytes(queue.bytes)} of at most ${bytes(maxBytes)}`,
  ];
  const refusal =
    tooLarge === undefined || isFull(queue)
      ? "Publishes are refused."
      : `A publish of ${plural(tooLarge.items, "message")} with ${bytes(tooLarge.bytes)} was refused.`;
  const detail = `${refusal} The queue holds ${used.filter(Boolean).join(", and ")}.`;
  return { kind: "full", state: "all", weight: messages, detail };
}

/** Why the ready messages are not delivered. Only the first cause is named, because it hides the later ones. */
function standstill(queue: Queue, facts: QueueFacts): Finding | undefined {
  const { ready, push } = queue;
  const oldestMs = queue.oldest_ready_ms ?? 0;
  const backlog = describeBacklog(ready, "message", oldestMs);
  const found = { state: "ready", weight: oldestMs };
  if (facts.holdsDeadLetters) {
    const detail = `This dead-letter queue holds ${plural(ready, "message")}.`;
    return ready > 0 ? { ...found, kind: "dead", weight: ready, detail } : undefined;
  }
  if (queue.paused) return { ...found, kind: "paused", detail: backlog };
  if (push === "down" || push === "failing")
    return { ...found, kind: "webhook", detail: sentences(`The endpoint is ${push}.`, backlog, lastFailure(facts)) };
  const blocked = ready > 0 && facts.obstacles.blocked_groups.find((each) => each.queue === queue.queue);
  if (blocked) {
    const { groups, waiting, group, id, attempt, state, reason, waiting_ms: waitingMs } = blocked;
    const detail = sentences(
      `${plural(waiting, "message")} in ${plural(groups, "group")} cannot be delivered.`,
      `Group ${group} has waited for ${duration(waitingMs)} behind message ${id}, which has had ${plural(attempt, "attempt")}.`,
      reason === undefined ? lastFailure(facts) : `Its last failure was "${reason}".`,
    );
    return { kind: "blocked_groups", state, id, weight: waitingMs, detail };
  }
  const isUnattended = push === undefined && queue.receivers === 0 && queue.in_flight === 0;
  if (isUnattended && oldestMs >= limits.stuckMs && !facts.obstacles.attended_queues.includes(queue.queue))
    return { ...found, kind: "no_worker", detail: backlog };
  if (oldestMs < OLD_BACKLOG_MS) return undefined;
  return { ...found, kind: "backlog", detail: sentences(backlog, backlogCause(queue, facts)) };
}

function lastFailure({ push }: QueueFacts): string | undefined {
  return push?.last_failure ? `The webhook's last failure was "${push.last_failure.reason}".` : undefined;
}

function backlogCause(queue: Queue, { settings, push }: QueueFacts): string | undefined {
  if (queue.push === "throttled") return "The webhook has asked for a pause.";
  if (settings === undefined) return undefined;
  const { max_in_flight: maxInFlight, rate_limit: rate } = settings;
  if (maxInFlight > 0 && queue.in_flight >= maxInFlight)
    return `The queue allows only ${plural(maxInFlight, "message")} in flight.`;
  const hasIdleConsumer = push ? push.in_flight < push.concurrency : queue.receivers > 0;
  if (!hasIdleConsumer)
    return push ? `The push allows only ${plural(push.concurrency, "request")} at once.` : "All workers are busy.";
  if (rate > 0) return `The rate limit allows only ${count(rate)} per ${exact(settings.rate_interval_ms)}.`;
  return "Consumers are idle, so the messages wait behind earlier ones of their groups.";
}

/** A schedule with `overlap: "skip"` is meant to skip a few ticks. It never fires again if its message never ends. */
function skippedTicks(queue: Queue, { schedules = [] }: QueueFacts): Finding | undefined {
  if (queue.paused) return undefined;
  for (const { schedule, skipped = 0, fired_at_ms: firedAtMs, next_at_ms: nextAtMs } of schedules) {
    if (firedAtMs === null || nextAtMs === null) continue;
    const state = queue.in_flight > 0 ? "in_flight" : queue.delayed > 0 ? "delayed" : queue.ready > 0 && "ready";
    if (!state || skipped < 2 || skipped * (nextAtMs - firedAtMs) < OLD_BACKLOG_MS) continue;
    const detail = `Schedule ${schedule} has skipped ${plural(skipped, "tick")}, because its last message has not been acked.`;
    return { kind: "skipping", state, weight: skipped, detail };
  }
  return undefined;
}
