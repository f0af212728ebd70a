import type { NewMessage } from "../../core/queue/types.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import type { Effect } from "../../core/stores/fields.ts";
import { effectsAfter, findLane, type LaneKey, laneId } from "../../core/stores/outbox.ts";
import { readEvents } from "../../core/topics/read.ts";
import { check } from "./violation.ts";

/** The targets that only effects write to. Effects also go to the queues of the other clients. */
export const simTargets = { queue: "receipts", topic: "feed", jobPrefix: "effects", jobQueue: "q" } as const;

/** A page size larger than any run needs. */
const ALL = 1_000_000;
const text = new TextDecoder();

/** The effects of one store for one target that have been committed and have not entered it, oldest first. */
interface Waiting {
  readonly key: LaneKey;
  readonly effects: Effect[];
}

/** A message that an effect has added to a queue. */
export interface EnteredMessage {
  readonly queue: string;
  readonly number: number;
  readonly message: NewMessage;
}

/**
 * Checks that each committed effect enters its target once and in order (rule S4). It looks into the targets, and trusts
 * no result of a delivery. It assumes that all effects have different data, and that their jobs are numbered by the queue.
 */
export class EffectChecks {
  readonly counts = { messages: 0, events: 0, jobs: 0 };
  private readonly lanes = new Map<string, Waiting>();
  /** The lane of each waiting effect, by the effect's data. */
  private readonly waiting = new Map<string, Waiting>();
  private readonly queues = new Set<string>();
  private lastEvent = 0;

  get pending(): number {
    return this.waiting.size;
  }

  committed(store: string, target: string, effect: Effect): void {
    const key = { store, kind: effect.type, target };
    const lane = this.lanes.getOrInsert(laneId(key), { key, effects: [] });
    lane.effects.push(effect);
    this.waiting.set(dataOf(effect), lane);
    if (effect.type === "queue") this.queues.add(target);
  }

  /**
   * Call after each entry in which effects may enter.
   *
   * @param lastMessage the highest number of a message that existed before the entry
   */
  findEntered(machine: ShardMachine, lastMessage: number): EnteredMessage[] {
    this.findEvents(machine);
    this.findJobs(machine);
    const found = [...this.queues].flatMap((queue) =>
      (["ready", "delayed", "in_flight"] as const)
        .flatMap((state) => machine.queues.messages(queue, state, lastMessage, ALL))
        .map(({ message: number, body }) => ({ queue, number, body })),
    );
    this.counts.messages += found.length;
    return found
      .sort((a, b) => a.number - b.number)
      .flatMap(({ queue, number, body }) => {
        const effect = this.entered(queue, body);
        return effect.type === "queue" ? { queue, number, message: effect.message } : [];
      });
  }

  /** Checks that the outbox has every effect that has not entered its target. */
  count({ stores }: ShardMachine): void {
    for (const { key, effects } of this.lanes.values()) {
      if (effects.length === 0) continue;
      const lane = findLane(stores, key);
      const kept = new Set(lane && effectsAfter(stores, lane, 0, ALL).map(({ effect }) => dataOf(effect)));
      const lost = effects.map(dataOf).find((data) => !kept.has(data));
      check(lost === undefined, "S4 a committed effect is never lost", () => {
        return `effect ${lost} of ${key.store} is neither in the outbox nor in ${key.target}`;
      });
    }
  }

  private findEvents({ topics }: ShardMachine): void {
    if (topics.isInterrupted) return;
    const { topic } = simTargets;
    const request = { topic, from: "position", after: this.lastEvent, keys: ["*"], limit: ALL } as const;
    for (const { position, body } of readEvents(topics, request).events) {
      this.entered(topic, body);
      this.lastEvent = position;
      this.counts.events++;
    }
  }

  private findJobs({ jobs }: ShardMachine): void {
    const { jobPrefix, jobQueue: queue } = simTargets;
    for (; ; this.counts.jobs++) {
      const [job] = jobs.query(jobPrefix, { type: "jobs", queue, ids: [String(this.counts.jobs + 1)] }).jobs;
      if (job === undefined) return;
      this.entered(`${jobPrefix}:${queue}`, job.data);
    }
  }

  private entered(target: string, body: Uint8Array): Effect {
    const data = text.decode(body);
    const lane = this.waiting.get(data);
    check(lane?.key.target === target, "S4 an effect enters its target once", () => {
      return `effect ${data} enters ${target}, but does not wait for it`;
    });
    const next = lane.effects.shift() as Effect;
    check(dataOf(next) === data, "S4 effects enter in commit order", () => {
      return `effect ${data} of ${lane.key.store} enters ${target} before ${dataOf(next)}`;
    });
    this.waiting.delete(data);
    return next;
  }
}

function dataOf(effect: Effect): string {
  if (effect.type === "jobs") return text.decode(effect.job.data);
  return text.decode(effect.type === "queue" ? effect.message.body : effect.event.body);
}
