import type { JsonBytes } from "../../../../../api/json-text.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import { contentsOf, countFitting, exceededBound, type QueueContents } from "../../../../../core/queue/bounds.ts";
import { withAttributes } from "../../../../../core/queue/message-attributes.ts";
import type { MoveTask, OpenMove, TaskEnd } from "../../../../../core/queue/move-fields.ts";
import { endMoveTask } from "../../../../../core/queue/move-tasks.ts";
import { beginMove, finishMove, offerMove } from "../../../../../core/queue/moves.ts";
import type { DueMove } from "../../../../../core/queue/reader.ts";
import type { ShardMachine } from "../../../../../core/shard/shard-machine.ts";
import type { NewMessage } from "../../../../../core/queue/types.ts";
import type { StoredMessageView } from "../../../../../core/queue/views.ts";
import type { QueueBackend, QueueRecords } from "../backend.ts";
import { commandsFor, recordsFor } from "../capabilities.ts";
import { decodeEnvelope, encodeEnvelope } from "../envelope.ts";
import { encodeTraced, nativeData } from "../traced-message.ts";
import { idOf } from "./shard-messages.ts";
import { type QueueShard, submit } from "../../../plumbing/shards/shard-client.ts";

export interface MovedShard extends QueueShard {
  readonly machine: Pick<ShardMachine, "queues">;
  /** Whether this node leads the shard and has applied all earlier entries. */
  leads(): boolean;
}

export interface MoveDependencies {
  readonly backend: Pick<QueueBackend, "capabilities">;
  readonly wallMs: () => number;
  /** Whether the nodes have memory and disk space for further messages. */
  readonly hasRoom: () => boolean;
}

/**
 * How far an SQS message move task has got in skipping the messages that it cannot move. This is not replicated, so a
 * new leader starts over.
 */
interface SkippedMessages {
  readonly task: number;
  readonly last: number;
  readonly failure: TaskEnd;
}

/**
 * The most body bytes in one move. Wrapping a body in its SQS envelope can double its size and adds the message's
 * history, and the move must still fit into `maxProposalBytes`.
 */
const MOVE_BYTES = limits.maxBodyBytes / 2;

/**
 * The steps by which a shard's leader moves messages to other queues, exactly once (rule U6).
 *
 * A *move* takes one batch of messages through three log entries. `beginMove` opens it in the source's shard and hides
 * the messages. `offerMove` asks the target's shard to accept them. `finishMove` applies the target's verdict to the
 * source, which drops the messages or makes them ready again.
 *
 * Moves serve two purposes. Dead letters move to their dead-letter queue, which is marked by `task` 0. A *task* (an SQS
 * message move task) moves messages out of a dead-letter queue, one batch after another.
 */
export class MoveSteps {
  private readonly passed = new Map<string, SkippedMessages>();
  /** The messages and bytes that this node's unfinished moves will add to their targets, by source queue. */
  private readonly underWay = new Map<string, QueueContents & { readonly target: string }>();
  /**
   * The dead-letter queues that were found full in this tick, so that their other source queues need not query them
   * again.
   */
  private readonly full = new Set<string>();
  /** The source queues that have begun a move in this tick, or are beginning one. */
  private readonly opened = new Set<string>();

  constructor(private readonly deps: MoveDependencies) {}

  /**
   * Whether no further move may open in this tick. When memory or disk is short, only one opens per tick. Otherwise the
   * first batches of many queues could together use up the reserved space.
   */
  get isTickUsed(): boolean {
    return this.opened.size > 0 && !this.deps.hasRoom();
  }

  /**
   * Runs the next step of the queue's move.
   * @returns false if the queue must wait before its next step
   */
  async take(shard: MovedShard, due: DueMove): Promise<boolean> {
    if ("move" in due) return this.finish(shard, due.queue, due.move);
    this.underWay.delete(due.queue);
    if ("task" in due) return this.advance(shard, due.queue, due.task);
    if (this.full.has(due.target)) return false;
    const letters = shard.machine.queues.messages(due.queue, "dead", 0, limits.maxMoveMessages);
    return this.begin(shard, due.queue, due.target, 0, letters);
  }

  /** Call this in each tick. It resets the per-tick state, and forgets every queue that is not in `queues`. */
  keepOnly(queues: ReadonlySet<string>): void {
    this.full.clear();
    this.opened.clear();
    for (const known of [this.passed, this.underWay]) {
      for (const queue of known.keys()) if (!queues.has(queue)) known.delete(queue);
    }
  }

  private get records(): QueueRecords {
    return recordsFor(this.deps.backend, "move");
  }

  private async begin(
    shard: MovedShard,
    queue: string,
    target: string,
    task: number,
    letters: readonly StoredMessageView[],
  ): Promise<boolean> {
    // Copy the list of unfinished moves before reading the target's statistics. A move that finishes during the read
    // may be missing from the reply, but must still count against the target's bounds.
    const earlier = [...this.underWay.values()];
    // An open move hides its messages until the target's shard answers, so this read also ensures that no move begins
    // while that shard is down.
    const { statistics } = await this.records.describe(target);
    if (this.isTickUsed) return false;
    const others = [...new Set([...earlier, ...this.underWay.values()])].filter((move) => move.target === target);
    // A move needs space in the target before it frees any in the source. So when space is short, wait until the
    // target's consumers have worked off what it already holds (rule D12).
    const hasWork = statistics.ready > 0 || statistics.inFlight + statistics.delayed >= limits.maxMoveMessages;
    if ((hasWork || others.length > 0) && !this.deps.hasRoom()) {
      this.full.add(target);
      return false;
    }
    const candidates = fitting(letters, MOVE_BYTES);
    if (statistics.bounds === undefined) return this.open(shard, queue, target, task, candidates, bytesOf(candidates));
    const arrivals = candidates.map((letter) => arrivalOf(shard, queue, task, letter).message);
    const stored = contentsOf(statistics);
    const fits = countFitting(statistics.bounds, [stored, ...others].reduce(added), arrivals);
    // An empty target takes one message of any size. For an SQS message move task, the target's own dead letters are
    // ignored here: they may be waiting for room in the task's queue, and the two queues would deadlock.
    const isEmpty = others.length === 0 && stored.messages === (task === 0 ? 0 : statistics.dead);
    const count = Math.max(fits, isEmpty ? 1 : 0);
    if (count === 0) {
      if (exceededBound(statistics.bounds, added(stored, { messages: 1, bytes: 1 }))) this.full.add(target);
      return false;
    }
    return this.open(shard, queue, target, task, candidates.slice(0, count), bytesOf(arrivals.slice(0, count)));
  }

  private async open(
    shard: MovedShard,
    queue: string,
    target: string,
    task: number,
    letters: readonly StoredMessageView[],
    bytes: number,
  ): Promise<boolean> {
    this.opened.add(queue);
    this.underWay.set(queue, { target, messages: letters.length, bytes });
    const messages = letters.map(({ message }) => message);
    const after = this.passed.get(queue)?.last ?? 0;
    const fields = { queue, wallMs: this.deps.wallMs(), target, task, after, messages };
    if ((await submit(shard, beginMove, fields)).count > 0) return true;
    this.opened.delete(queue);
    this.underWay.delete(queue);
    return false;
  }

  private async finish(
    shard: MovedShard,
    queue: string,
    { id, slot, target, task, messages, withdrawnBy }: OpenMove,
  ): Promise<boolean> {
    const offered = withdrawnBy === undefined ? messages : [];
    const arrivals = offered.map((number) => {
      const letter = shard.machine.queues.message(queue, number);
      assert(letter !== undefined, "a queue holds the messages of its open move");
      return arrivalOf(shard, queue, task, letter);
    });
    const offer = { queue: target, wallMs: this.deps.wallMs(), shard: shard.group, slot, id, arrivals };
    const verdict = await commandsFor(this.deps.backend, "move").execute(offerMove, offer);
    this.underWay.delete(queue);
    await submit(shard, finishMove, { queue, id, verdict });
    return true;
  }

  /**
   * Advances an SQS message move task by one step: begins a move to the oldest message's target queue, skips messages
   * that have no target, or ends the task.
   */
  private async advance(shard: MovedShard, queue: string, task: MoveTask): Promise<boolean> {
    if (this.passed.get(queue)?.task !== task.id) this.passed.delete(queue);
    // The result is not needed. This linearizable read ensures that the local state is current, and yields to the event
    // loop between the pages of a long scan.
    await this.records.describe(queue);
    const passed = this.passed.get(queue);
    const page = shard.machine.queues
      .messages(queue, "ready", passed?.last ?? 0, limits.maxMoveMessages)
      .filter(({ message }) => message <= task.lastMessage);
    if (page.length === 0) {
      const end = passed === undefined || task.isSelective ? "completed" : passed.failure;
      return (await submit(shard, endMoveTask, { queue, task: task.id, end })).count > 0;
    }
    const targets = page.map(({ body }) => task.destination ?? decodeEnvelope(body).moved?.source);
    const place = targets.findIndex(
      (each) => each !== undefined && (each === task.destination || task.sources.includes(each)),
    );
    const last = (place === -1 ? page : page.slice(0, place)).at(-1)?.message;
    if (last !== undefined) {
      this.passed.set(queue, {
        task: task.id,
        last,
        failure: targets[0] === undefined ? "unknown_source" : "missing_target",
      });
    }
    const target = targets[place];
    if (target === undefined) return true;
    const letters = page.filter((_, at) => targets[at] === target);
    return this.begin(shard, queue, target, task.id, letters);
  }
}

function bytesOf(messages: readonly { readonly body: Uint8Array }[]): number {
  return messages.reduce((sum, { body }) => sum + body.length, 0);
}

function arrivalOf(
  shard: MovedShard,
  queue: string,
  task: number,
  letter: StoredMessageView,
): { readonly message: NewMessage; readonly reason: string | undefined } {
  return task === 0
    ? { message: asDeadLetter(queue, idOf(shard, letter.message), letter), reason: letter.reason }
    : { message: asRedriven(letter), reason: undefined };
}

function added(one: QueueContents, other: QueueContents): QueueContents {
  return { messages: one.messages + other.messages, bytes: one.bytes + other.bytes };
}

/** The first message, and as many of the following ones as fit into `maxBytes` together with it. */
function fitting<Item extends { readonly body: Uint8Array }>(messages: readonly Item[], maxBytes: number): Item[] {
  let bytes = 0;
  return messages.filter(({ body }, place) => (bytes += body.length) <= maxBytes || place === 0);
}

/** Returns the message as its dead-letter queue stores it. */
function asDeadLetter(source: string, id: string, letter: StoredMessageView): NewMessage {
  const { attempt, publishedAtMs, reason } = letter;
  const envelope = decodeEnvelope(letter.body);
  const first = envelope.moved ?? { id, receives: 0, sent_at_ms: publishedAtMs };
  const moved = { ...first, source, receives: first.receives + attempt };
  const hidesTrace = nativeData(letter.body as JsonBytes).bytes !== letter.body;
  const wrapped = encodeEnvelope({
    ...envelope,
    moved: { ...moved, reason, ...(hidesTrace && { hides_trace: true }) },
  });
  // If the envelope would make the body too large, move the message without its history.
  const body = wrapped.length <= limits.maxStoredBodyBytes ? wrapped : letter.body;
  // An old log may end between the publish of this copy and the removal of its dead letter. The dedupe id then prevents
  // a second copy.
  return newMessageOf(letter, body, `moved:${id}:${attempt}`);
}

/**
 * A redriven message is a new message, as in SQS. It has no dedupe id, because its target may remember the original.
 */
function asRedriven({ firstReceivedAtMs: _, ...letter }: StoredMessageView): NewMessage {
  const { moved, ...envelope } = decodeEnvelope(letter.body);
  if (moved === undefined) return newMessageOf(letter, letter.body, undefined);
  const { trace_header: header, ...untraced } = envelope;
  const isTraced = moved.hides_trace === true && header !== undefined;
  return newMessageOf(letter, isTraced ? encodeTraced(untraced, header) : encodeEnvelope(envelope), undefined);
}

function newMessageOf(letter: StoredMessageView, body: Uint8Array, dedupeId: string | undefined): NewMessage {
  return withAttributes({ body, delayMs: 0, priority: letter.priority, expiresMs: 0, dedupeId }, letter);
}
