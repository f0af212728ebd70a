import type { ShardCommand } from "../../core/shard/commands.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import { allLanes, effectsAfter, type Lane } from "../../core/stores/outbox.ts";
import { SIM_SHARD } from "../profile.ts";
import type { CommandSource } from "./queue-client.ts";
import type { StoreClientDependencies } from "./store-client.ts";

/** How many commands a sender remembers, and the fraction of its requests that repeat one of them. */
const PAST_COMMANDS = 12;
const REPEATS = 0.25;
/** The most effects in one delivery. It is small, so that a lane takes several deliveries. */
const MAX_EFFECTS = 4;

/** What a sender has learned from the replies to one lane's deliveries. */
interface Progress {
  /** The target has the lane's effects up to this position. */
  sent: number;
  blockedBy: string | undefined;
}

/**
 * Forwards effects with the commands of a shard's leader (rule S4). Several senders run at once, read outdated replicas
 * and repeat old commands, like former leaders that have not noticed their successor.
 */
export class EffectSender implements CommandSource {
  requests = 0;
  /** By the lane's serial. */
  private readonly progress = new Map<number, Progress>();
  private readonly deliveries = new WeakMap<ShardCommand, Progress>();
  private past: ShardCommand[] = [];

  constructor(
    readonly id: number,
    private readonly deps: StoreClientDependencies,
  ) {}

  next(): ShardCommand | undefined {
    const { random } = this.deps;
    if (this.past.length > 0 && random.chance(REPEATS)) return random.pick(this.past);
    const command = this.drain();
    if (command !== undefined) this.past = [command, ...this.past].slice(0, PAST_COMMANDS);
    return command;
  }

  drain(): ShardCommand | undefined {
    const { random, replica, wallMs } = this.deps;
    const stores = replica()?.stores;
    const lanes = stores === undefined ? [] : allLanes(stores);
    if (stores === undefined || lanes.length === 0) return undefined;
    this.requests++;
    const lane = random.pick(lanes);
    const progress = this.progressOf(lane);
    const effects = effectsAfter(stores, lane, progress.sent, 1 + random.int(MAX_EFFECTS));
    if (effects.length === 0 || random.chance(0.2)) {
      const settlements = lanes.map((each) => {
        const { sent: through, blockedBy } = this.progressOf(each);
        return { slot: each.slot, serial: each.serial, through, blockedBy };
      });
      return { type: "settleEffects", lanes: settlements };
    }
    const { slot, target } = lane;
    const delivery = { type: "deliverEffects", source: SIM_SHARD, slot, target, wallMs: wallMs(), effects } as const;
    this.deliveries.set(delivery, progress);
    return delivery;
  }

  learn(command: ShardCommand, result: ShardResult): void {
    const progress = this.deliveries.get(command);
    if (progress === undefined || command.type !== "deliverEffects" || result.type !== "effectsEntered") return;
    progress.sent = command.effects.findLast(({ position }) => position <= result.mark)?.position ?? progress.sent;
    progress.blockedBy = result.blockedBy;
  }

  /** The next delivery repeats the effects. This method also lets the workload delay requests. */
  unanswered(): void {}

  private progressOf({ serial, blockedBy }: Lane): Progress {
    return this.progress.getOrInsert(serial, { sent: 0, blockedBy });
  }
}
