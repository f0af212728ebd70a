import { MOMENT_LEVEL } from "../../../kernel/feature-level.ts";
import { limits } from "../../../kernel/limits.ts";
import { withAttributes } from "../../../kernel/message-attributes.ts";
import type { QueueMachine } from "../../../queue/queue-machine.ts";
import { dropMoved } from "../../../queue/single.ts";
import type { NewMessage } from "../../../queue/types.ts";
import type { StoredMessageView } from "../../../queue/views.ts";
import type { Logger } from "../../running-node.ts";
import type { QueueBackend } from "../backend.ts";
import { recordsFor } from "../capabilities.ts";
import { decodeEnvelope, encodeEnvelope } from "../envelope.ts";
import { idOf, type QueueShard, submit } from "./shard-client.ts";

export interface MovedShard extends QueueShard {
  readonly machine: Pick<QueueMachine, "dueMoves" | "messages">;
  /** Whether this node leads the shard and has applied all earlier entries. */
  leads(): boolean;
}

/** The dead letters that move together. */
const PAGE_MESSAGES = 100;
/** The queues whose dead letters move at the same time. Each holds a page of a few MiB at most. */
const MAX_MOVES = 16;
/** After a failure, or while its target is gone, a queue waits for this many ticks. */
const PAUSE_TICKS = 20;

/**
 * Moves dead letters to the queue that their own queue's record names, for the shards that this node leads (rule U6).
 * The target may be in another shard, so a move takes two steps: publish, then drop.
 */
export class DeadLetterMover {
  private readonly moving = new Set<string>();
  /** The tick at which each paused queue is tried again. */
  private readonly paused = new Map<string, number>();
  private ticks = 0;

  constructor(
    private readonly shards: readonly MovedShard[],
    private readonly backend: Pick<QueueBackend, "publish" | "capabilities">,
    private readonly log: Pick<Logger, "warn">,
  ) {}

  tick(): void {
    this.ticks += 1;
    for (const [queue, until] of this.paused) if (until <= this.ticks) this.paused.delete(queue);
    for (const shard of this.shards) this.startMoves(shard);
  }

  private startMoves(shard: MovedShard): void {
    if (!shard.leads()) return;
    for (const { queue, target } of shard.machine.dueMoves()) {
      if (this.moving.size >= MAX_MOVES) return;
      if (!this.moving.has(queue) && !this.paused.has(queue)) void this.move(shard, queue, target);
    }
  }

  private async move(shard: MovedShard, queue: string, target: string): Promise<void> {
    this.moving.add(queue);
    const isMoved = await this.movePage(shard, queue, target).catch((error: unknown) => {
      this.log.warn({ queue, target, error: String(error) }, "dead letters could not be moved; retrying");
      return false;
    });
    this.moving.delete(queue);
    if (isMoved) this.startMoves(shard);
    else this.paused.set(queue, this.ticks + PAUSE_TICKS);
  }

  /** @returns whether any dead letter left */
  private async movePage(shard: MovedShard, queue: string, target: string): Promise<boolean> {
    const { record } = await recordsFor(this.backend, "move").describe(target);
    if (record === undefined) return false;
    const isRoomy = await recordsFor(this.backend, "move").hasLevel(target, MOMENT_LEVEL);
    const maxBytes = isRoomy ? limits.maxStoredBodyBytes : limits.maxBodyBytes;
    const letters = shard.machine.messages(queue, "dead", 0, PAGE_MESSAGES);
    const moved: NewMessage[] = [];
    let bytes = 0;
    for (const letter of letters) {
      const message = movedMessage(queue, idOf(shard, letter.message), letter, maxBytes);
      bytes += message.body.length;
      // Otherwise the publish could exceed `maxProposalBytes`.
      if (bytes > maxBytes) break;
      moved.push(message);
    }
    if (moved.length === 0) return false;
    await this.backend.publish(target, moved);
    return (await submit(shard, dropMoved, { queue, messages: letters.slice(0, moved.length) })).count > 0;
  }
}

function movedMessage(source: string, id: string, letter: StoredMessageView, maxBytes: number): NewMessage {
  const { attempt, priority, publishedAtMs } = letter;
  const envelope = decodeEnvelope(letter.body);
  const first = envelope.moved ?? { id, receives: 0, sent_at_ms: publishedAtMs };
  const wrapped = encodeEnvelope({ ...envelope, moved: { ...first, source, receives: first.receives + attempt } });
  // A message that has no room for its history moves without it.
  const body = wrapped.length <= maxBytes ? wrapped : letter.body;
  return withAttributes({ body, delayMs: 0, priority, expiresMs: 0, dedupeId: `moved:${id}:${attempt}` }, letter);
}
