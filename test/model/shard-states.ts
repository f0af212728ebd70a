import type { MessageState } from "../../src/core/queue/types.ts";
import type { ShardCommand } from "../../src/core/shard/commands.ts";
import type { ShardResult } from "../../src/core/shard/results.ts";
import { ShardMachine } from "../../src/core/shard/shard-machine.ts";
import { allLanes, effectsAfter, type Lane, type NumberedEffect } from "../../src/core/stores/outbox.ts";
import { bodyOf, bytesOf, Harness } from "../unit/core/queue/harness.ts";

export interface SeenMessage {
  readonly queue: string;
  readonly number: number;
  readonly body: string;
  readonly state: MessageState;
}

/** An immutable state of one shard. */
export interface Shard {
  /** Equal for equivalent states. */
  readonly id: number;
  readonly snapshot: Uint8Array;
  /** In the order of their numbers. */
  readonly messages: readonly SeenMessage[];
  readonly lanes: readonly (Lane & { readonly effects: readonly NumberedEffect[] })[];
  readonly values: ReadonlyMap<string, string>;
}

/** One or more log entries. Actions with the same name must do the same. */
export interface Action {
  readonly name: string;
  readonly run: (log: Harness) => ShardResult | undefined;
}

export interface Applied {
  readonly shard: Shard;
  readonly result: ShardResult | undefined;
}

const MESSAGE_STATES = ["ready", "delayed", "in_flight", "dead"] as const;
const EVERYTHING = { limit: Infinity };

/** @param name must identify the command */
export function asking(name: string, command: ShardCommand): Action {
  return { name, run: (log) => log.ask(command) };
}

/**
 * Runs the production state machine for a model. Each action starts from a restored snapshot, as if the replica had just
 * restarted. It runs only once in each state of a shard, however many states of the model contain that one.
 */
export class ShardStates {
  private readonly log = new Harness();
  private readonly known = new Map<string, Shard>();
  private readonly successors: Map<string, Applied>[] = [];
  readonly empty: Shard = this.intern(this.log.machine);

  apply(shard: Shard, { name, run }: Action): Applied {
    return (this.successors[shard.id] ??= new Map()).getOrInsertComputed(name, () => {
      const machine = new ShardMachine();
      const restoration = machine.restore();
      restoration.take(shard.snapshot);
      restoration.finish();
      const { appliedIndex, leaseTimeMs } = machine;
      Object.assign(this.log, { machine, index: appliedIndex, sequence: appliedIndex, nowMs: leaseTimeMs });
      const result = run(this.log);
      return { shard: this.intern(machine), result };
    });
  }

  /**
   * States are equivalent if they differ only in the log's length, the time, the statistics and the results kept for
   * retries. So an action that lets time pass must go beyond every deadline.
   */
  private intern(machine: ShardMachine): Shard {
    const { stores, queues, topics } = machine;
    const { inFlight, messageCounter } = machine["state"].tables.queues;
    const views = queues.page({ prefix: "", after: "", limit: 100 });
    const found = views
      .flatMap(({ queue }) =>
        MESSAGE_STATES.flatMap((state) => queues.messages(queue, state, 0, 100)).map((view) => ({ queue, view })),
      )
      .sort((a, b) => a.view.message - b.view.message);
    const messages = found.map(({ queue, view }) => {
      return { queue, number: view.message, body: bodyOf(view), state: view.state };
    });
    const attempts = found.map(({ view: { message, attempt, failures } }) => {
      const { nonce, isHandled, subscriber, queue } = inFlight.get(message) ?? {};
      return [attempt, failures, nonce, isHandled, subscriber !== undefined, queue?.pushed?.has(message) === true];
    });
    const lanes = allLanes(stores).map((lane) => ({ ...lane, effects: effectsAfter(stores, lane, 0, Infinity) }));
    const keys = stores.tables.stores
      .range({ scope: 0 }, EVERYTHING)
      .flatMap(({ head: scope }) => stores.tables.keys.range({ scope }, EVERYTHING));
    const values = new Map(keys.map(({ id, head }) => [id, bodyOf({ body: head.value })]));
    const marks = stores.tables.marks.range({ scope: 0 }, EVERYTHING).map(({ id, head }) => `${id}=${head}`);
    const settings = views.map(({ queue, settings: own, paused }) => [queue, own, paused, queues.describePush(queue)]);
    const counters = [messageCounter, topics.lastPosition, stores.rows.lastSerial];
    const key = JSON.stringify([
      messages,
      attempts,
      lanes,
      [...values].map(String).sort(),
      marks.sort(),
      settings,
      counters,
    ]);
    return this.known.getOrInsertComputed(key, () => {
      return { id: this.known.size, snapshot: bytesOf(machine), messages, lanes, values };
    });
  }
}
