import { limits } from "../../core/kernel/limits.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import { type Change, changeBytes, type Members } from "../../core/ledger/validator-sets.ts";
import { byzantineFaults } from "../../core/pbft/quorum.ts";
import { requestBytes } from "../../core/pbft/statement.ts";
import type { PbftRequest } from "../../core/pbft/types.ts";
import type { LedgerNode } from "./ledger-node.ts";
import type { LedgerWorld } from "./ledger-world.ts";

const THINK_MS = 200;
/** The longest time until a node gets its new key. */
const LATE_KEY_MS = 1_500;
const MAX_CHANGES = 8;

/** A request to change the validators, signed by the holder of `publicKey`. */
export function signedChange(
  world: LedgerWorld,
  publicKey: Uint8Array,
  timestamp: number,
  change: Change,
): PbftRequest {
  const operation = changeBytes(change);
  const signature = world.keys.signerOf(publicKey)(requestBytes(world.genesis.clusterId, timestamp, operation));
  return { client: { type: "signed", publicKey, signature }, timestamp, operation };
}

/**
 * Rotates, adds and removes validators, one change after another, so that each set has at most f Byzantine ones. It
 * also replays changes, submits some with another key, delivers keys late and wipes machines outside the set.
 */
export class LedgerOperator {
  private readonly requested: PbftRequest[] = [];
  private isStopped = false;

  constructor(
    private readonly world: LedgerWorld,
    private readonly nodes: readonly LedgerNode[],
    private readonly random: Prng,
  ) {
    this.scheduleStep();
  }

  /** Whether the operator has requested at least one change, and all its changes have taken effect. */
  get isDone(): boolean {
    return this.requested.length > 0 && this.world.checks.sets.length > this.requested.length;
  }

  stop(): void {
    this.isStopped = true;
  }

  private scheduleStep(): void {
    this.world.scheduler.after(THINK_MS * this.random.next(), 0, () => {
      const { requested, random } = this;
      if (this.isDone && (this.isStopped || requested.length === MAX_CHANGES)) return;
      if (requested.length === 0 || this.isDone) this.change();
      // Submit the pending change again, so that several nodes sometimes hold it at once.
      if (random.chance(0.5)) this.submit(requested.at(-1));
      if (random.chance(0.1)) this.submit(random.pick(requested));
      this.scheduleStep();
    });
  }

  private submit(request: PbftRequest | undefined): void {
    if (request !== undefined) this.random.pick(this.nodes).submit(request, { answer: () => {} });
  }

  private change(): void {
    const { world, random } = this;
    const replaces = world.checks.sets.length;
    const present = world.checks.sets.at(-1) ?? world.genesis;
    this.wipeOutsider(present, replaces);
    const change = { replaces, ...this.nextSet(present, replaces) };
    world.trace.add(0, `changes set ${replaces}`, change.nodes);
    const request = signedChange(world, world.genesis.operatorKey, replaces, change);
    world.checks.asks(request);
    this.requested.push(request);
    if (random.chance(0.3)) {
      const alone = { replaces, nodes: present.nodes.slice(0, 1), keys: present.keys.slice(0, 1) };
      const forged = signedChange(world, world.keys.newClientKey(), replaces, alone);
      world.checks.asks(forged);
      this.submit(forged);
    }
    this.submit(request);
  }

  private nextSet(present: Members, generation: number): Members {
    const { world, random } = this;
    for (;;) {
      const node = random.pick(this.nodes);
      const place = present.nodes.indexOf(node.name);
      const key = world.keys.validatorKey(node.index, generation);
      const isRemoved = place >= 0 && random.chance(0.5);
      const at = place < 0 ? random.int(present.nodes.length + 1) : place;
      const dropped = place < 0 ? 0 : 1;
      const nodes = isRemoved ? present.nodes.toSpliced(at, 1) : present.nodes.toSpliced(at, dropped, node.name);
      const keys = isRemoved ? present.keys.toSpliced(at, 1) : present.keys.toSpliced(at, dropped, key);
      const liars = this.nodes.filter(({ name, isHonest }) => !isHonest && nodes.includes(name));
      if (nodes.length === 0 || nodes.length > limits.maxValidators) continue;
      if (liars.length > byzantineFaults(nodes.length)) continue;
      const lateMs = random.chance(0.4) ? LATE_KEY_MS * random.next() : 0;
      world.scheduler.after(lateMs, 0, () => node.keys.add(key.toHex()));
      return { nodes, keys };
    }
  }

  /**
   * Wipes a random machine if it is outside the current validator set. Does nothing until that set has started on all
   * its honest members, because the previous set may still need the machine.
   */
  private wipeOutsider(present: Members, number: number): void {
    const node = this.random.pick(this.nodes);
    const hasStarted = this.nodes.every(({ name, isHonest, process, disk }) => {
      if (!isHonest || !present.nodes.includes(name)) return true;
      return process?.succession.term.set.number === number && disk.settled.length >= process.succession.term.set.start;
    });
    if (hasStarted && !present.nodes.includes(node.name)) node.wipe(number);
  }
}
