import type { MembershipChange, MembershipResult } from "../../node/engine/consensus/membership-change.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
import { factsOf, type NodeOrigin, toldToJoiner } from "../nodes/node-origin.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { SimProcess } from "../nodes/sim-process.ts";
import type { World } from "../world.ts";
import type { ReplicaCount } from "../../core/kernel/replica-count.ts";

/** The timeout of one attempt, in case the node that received it has died. */
const TIMEOUT_MS = 3_000;
/**
 * Every node abandons an attempt within this time, so only a refusal that comes later is final. If a retry's refusal
 * counted while the first attempt could still succeed, the added node would never be started.
 */
const OPEN_MS = 15_000;
/** Outcomes that need no retry. */
const DEFINITE = new Set<MembershipResult["type"]>(["done", "exists", "tooMany", "lastVoter"]);

/**
 * The simulated operator. Adds, removes and replaces nodes as a caller of the HTTP API would: sends the change to any
 * node and retries until the outcome is definite.
 */
export class Administrator {
  readonly counts = { joins: 0, leaves: 0, replacements: 0, refusals: 0, replicaCounts: 0 };
  /** Number of changes in flight. */
  pending = 0;
  private newcomers = 0;
  private isSettingReplicas = false;

  /** @param begin starts a node that has been admitted */
  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly random: Prng,
    private readonly begin: (replica: ReplicaId, origin: NodeOrigin) => void,
  ) {}

  /** Adds a node with a new name. */
  join(): void {
    this.admit(`new${++this.newcomers}`, () => this.counts.joins++);
  }

  leave(node: SimNode): void {
    this.submit({ type: "remove", replica: node.id }, ({ type }) => {
      if (type === "done") this.counts.leaves++;
    });
  }

  /** Loses the node's disk, removes its replica and adds a new one (rule M1). */
  replace(node: SimNode): void {
    node.end();
    this.submit({ type: "remove", replica: node.id, isLost: true }, ({ type }) => {
      if (type === "done") this.admit(node.name, () => this.counts.replacements++);
    });
  }

  /** Tells a shard that lost its majority to continue with the surviving replicas. */
  acceptLoss(group: GroupId): void {
    this.submit({ type: "acceptLoss", group, generation: 1 }, () => {});
  }

  /** Changes the shard's replica count, unless the last such change is still in flight. */
  setReplicas(count: ReplicaCount): void {
    if (this.isSettingReplicas) return;
    this.isSettingReplicas = true;
    this.submit({ type: "replicas", count, isDefault: false }, () => {
      this.isSettingReplicas = false;
      this.counts.replicaCounts++;
    });
  }

  private admit(nodeId: string, done: () => void): void {
    const facts = factsOf(nodeId, this.world.identity());
    this.submit({ type: "add", node: facts }, ({ type, replica }, { host }) => {
      if (type !== "done") return;
      done();
      this.begin(replica, { facts, configuration: toldToJoiner(host.followMembers()) });
    });
  }

  private submit(change: MembershipChange, ended: (end: MembershipResult, by: SimProcess) => void): void {
    this.pending++;
    this.attempt(change, (end, by) => {
      this.pending--;
      if (end.type !== "done") this.counts.refusals++;
      ended(end, by);
    });
  }

  /** @param beforeMs when the previous attempt was sent */
  private attempt(
    change: MembershipChange,
    ended: (end: MembershipResult, by: SimProcess) => void,
    beforeMs = Number.NEGATIVE_INFINITY,
  ): void {
    const { scheduler } = this.world;
    const { nowMs } = scheduler;
    let open = true;
    const again = (waitMs = 0): void => {
      if (!open) return;
      open = false;
      const delayMs = waitMs + 100 + 400 * this.random.next();
      scheduler.after(delayMs, 0, () => this.attempt(change, ended, nowMs));
    };
    const candidates = this.nodes.filter(({ process, paused }) => process !== undefined && !paused);
    const asked = candidates.length === 0 ? undefined : this.random.pick(candidates);
    const process = asked?.process;
    if (asked === undefined || process === undefined) {
      again();
      return;
    }
    this.world.trace.add(asked.id, "receives a membership change", change);
    scheduler.after(TIMEOUT_MS, 0, () => again());
    process.host.changeMembers(change, process.engine.nowMs(), (end) => {
      this.world.trace.add(asked.id, `change: ${end.type}`, { replica: end.replica });
      if (!open) return;
      if (!DEFINITE.has(end.type)) {
        again();
        return;
      }
      if (end.type !== "done" && nowMs - beforeMs < OPEN_MS) {
        again(OPEN_MS);
        return;
      }
      open = false;
      // Operator actions run between turns.
      scheduler.after(0, 0, () => ended(end, process));
    });
    process.engine.wake();
  }
}
