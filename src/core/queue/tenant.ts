/*
 * The message queues of a shard. Rules U1–U10 in docs/internals/rules.md state the invariants.
 *
 * A published message is *delayed* or *ready*, and a receive puts it *in flight*. An ack removes it. A nack or a
 * visibility timeout requeues it, until it has failed too often or expired and is *dead*. Deliveries are replicated
 * state, so a new leader knows which messages are in flight and until when.
 *
 * The shard applies the queues' commands to a `QueueState` (`state.ts`), which holds a `Queue` (`queue.ts`) for each
 * name. `commands.ts` lists the commands, and each is declared beside its logic. A message's usual path is
 * `publish.ts`, then `receive.ts` or `subscribe.ts`, then `settle.ts`. They change its state through `messages.ts`, and
 * add its queue to `state.touched`. At the end of the entry, `after-entry.ts` serves each touched queue's waiting
 * receivers, pages out messages and sets the queue's timer. `expiry.ts` handles due deadlines, `reader.ts` serves
 * reads, and `snapshot/` saves and restores the state. Calls of `transitions.note` feed the state hash, by which
 * replicas detect divergence.
 *
 * Terms:
 * - A message's *number* is its id within the shard. Numbers rise in publish order.
 * - A *delivery* is one attempt to process a message, identified by a *receipt*. To *settle* it is to ack, nack or
 *   extend it. To *redrive* a dead letter is to make it ready again.
 * - A *receiver* is a receive request that waits for messages. A *subscription* tracks one worker's deliveries. The
 *   worker *resumes* it under a higher *epoch* if it may have missed a reply (rule U4).
 * - A *lane* holds the ready messages of one priority (`ready.ts`). Its *fresh* or *new* messages are a FIFO list in
 *   publish order. Its *returned* messages became ready out of order, such as after a nack or a delay.
 * - A *group* is the messages with one group key, delivered in order. Only its *head* is deliverable. A *run* is
 *   several messages of a group that one SQS receive takes together (`runs.ts`).
 * - A *page* is a block of messages or bodies that was moved out of memory (`paged-list.ts`, `bodies.ts`). Data that is
 *   still in memory is *hot*.
 * - A queue's *bounds* are its limits on messages and bytes (`bounds.ts`).
 * - A queue's *record* is what the SQS protocol stores about it, such as its retention and dead-letter queue.
 * - A *move* transfers messages to another queue, exactly once (`moves.ts`).
 * - A *push* delivers a queue's messages to a webhook (`push.ts`). The *pusher* is the code on the shard's leader that
 *   sends the requests, and a *miss* is a request that got no answer.
 * - A *suspect* is a message that may have crashed its worker, and so is delivered alone (`suspects.ts`).
 * - The *ingress* is the node that received a request. *Lease time* (`nowMs`) is the replicated clock, which drives all
 *   deadlines. *Wall time* (`wallMs`) is a time of day that a command carries.
 */

import type { Command } from "../machine/commands.ts";
import type { Shard, Tenant, TenantContext } from "../tenant/tenant.ts";
import { afterEntry } from "./after-entry.ts";
import { queueAnswers } from "./answers.ts";
import { type QueueCommand, queueCommands, shapeOf, usesReserve } from "./commands.ts";
import { answerQuery, queueQueries, type QueueQuery } from "./queries.ts";
import { adoptRateLog } from "./rate-limit.ts";
import { QueueReader } from "./reader.ts";
import { noteResult, type QueueResult, queueResults, rebuild, shorten, shortResults, weightOf } from "./results.ts";
import { type QueueDependencies, QueueState } from "./state.ts";
import { noteWallTime } from "./wall-clock.ts";
import { rulesAt } from "../migrate/replay-rules.ts";

type Host = Shard<{ readonly queues: QueueState }>;

function onShard(declared: Command<TenantContext<QueueState>>): Command<TenantContext<Host>, QueueCommand> {
  const adapted: Command<TenantContext<Host>> = {
    ...declared,
    execute: (shard, command, operation) => declared.execute(shard.tables.queues, command, operation),
  };
  return adapted as Command<TenantContext<Host>, QueueCommand>;
}

/** See `StateMachine.pageRecords`. */
export function pageRecords({ messages, hotMessages, limits }: QueueState): number {
  return Math.ceil((messages - hotMessages) / limits.pageMessages);
}

export const queueTenant = {
  since: 0,
  commands: queueCommands.map(onShard),
  results: queueResults,
  keptResults: shortResults,
  queries: queueQueries,
  answers: queueAnswers,
  open: (shard: QueueDependencies): QueueState => new QueueState(shard),
  answer: ({ tables }: Host, query: QueueQuery, nowMs: number) =>
    answerQuery(new QueueReader(tables.queues), query, nowMs),

  usesReserve,
  shapeOf,
  noteResult,
  shorten: (_command: QueueCommand, result: QueueResult) => shorten(result),
  rebuild: (_shard: Host, _command: QueueCommand, kept: Parameters<typeof rebuild>[0]) => rebuild(kept),
  weightOf,

  afterEntry: ({ tables }: Host): void => afterEntry(tables.queues),
  afterUpgrade({ tables: { queues: state } }: Host, previousLevel: number): void {
    if (rulesAt(previousLevel).usesRateLog || !state.rules.usesRateLog) return;
    for (const queue of state.queues.ordered()) adoptRateLog(queue, state.nowMs);
  },
  /** Reports the changed queues that have a webhook and a ready message. */
  takeChanges({ tables }: Host, report: ((queue: string) => void) | undefined): void {
    const { readyPushes } = tables.queues;
    for (let queue = readyPushes.pop(); queue !== undefined; queue = readyPushes.pop()) report?.(queue);
  },

  /** A rate limit schedules no deadline. */
  countsTime: ({ tables }: Host): boolean => tables.queues.queues.size > 0,
  clockSet: ({ tables }: Host, wallMs: number): void => noteWallTime(tables.queues, wallMs),

  /** A page counts as one record, and a queue with its many lists as four. */
  liveRecords({ tables: { queues: state } }: Host): number {
    const consumers = state.subscriptions + state.receivers;
    return 4 * state.queues.size + state.hotMessages + pageRecords(state) + state.dedupeIds + consumers;
  },
  lastNumber: ({ tables }: Host): number => tables.queues.messageCounter,
  skipNumbersTo({ tables: { queues: state } }: Host, number: number): void {
    state.messageCounter = Math.max(state.messageCounter, number);
  },
} satisfies Tenant<Host>;
