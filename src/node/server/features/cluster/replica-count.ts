/** Changes the queues' replication factor. The shards' leaders then move the replicas by themselves (rule R6). */
import { ApiError } from "../../../../api/errors.ts";
import { setReplicas } from "../../../../api/members.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import { type ReplicaCount, replicaCountOf, replicasAmong } from "../../../../core/kernel/replica-count.ts";
import { gainedShards } from "../../../../core/ring/placement.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { changeMembers } from "./member-operations.ts";

const CHECK_MS = 1_000;
/**
 * How long to wait before warning that `--queue-replicas` has no effect. A new cluster needs some seconds until its
 * nodes are connected and its feature level has risen.
 */
const WARN_AFTER_MS = 30_000;

export function openReplicaCount(context: NodeContext): Subsystem {
  const { group } = context;

  /**
   * @param isDefault change the count only if none was ever set
   * @throws {ApiError}
   */
  async function change(count: ReplicaCount, isDefault: boolean): Promise<boolean> {
    await group.readBarrier();
    const isSame = group.status().replicaCount === count;
    // The log entry is written even if the count is unchanged, so that no node's `--queue-replicas` overrides it later.
    if (!isSame) refuseUnready(context, count);
    await changeMembers(group, { type: "replicas", count, isDefault });
    await group.readBarrier();
    return !isSame;
  }

  const flag = new FlagFollower(context, (count) => change(count, true));
  return {
    handlers(register) {
      register(setReplicas, async ({ queue_replicas: choice }) => {
        const count = replicaCountOf(String(choice));
        const status = (await change(count, false)) ? ("changed" as const) : ("unchanged" as const);
        return { status, queue_replicas: count };
      });
    },
    tick: context.configuration.queueReplicas === undefined ? undefined : () => flag.tick(),
    tickMs: CHECK_MS,
  };
}

/**
 * Refuses a change of the replica count while a node is down, or lacks room for the shards that it would gain. Nodes
 * that gain none need no room, so a full cluster can still lower its count.
 *
 * @throws {ApiError}
 */
function refuseUnready({ engine, group }: NodeContext, count: ReplicaCount): void {
  const { members, groups } = group.status();
  const down = members.filter(({ connected }) => !connected).map(({ nodeId }) => nodeId);
  if (down.length > 0) throw refused("down", `Not every node is up: start or remove ${down.join(", ")} first.`, down);
  const nodes = members.map(({ nodeId }) => nodeId);
  const holders = groups.slice(1).map(({ voters }) => voters);
  const gained = gainedShards(nodes, holders, replicasAmong(nodes.length, count));
  const shortages = [
    ["memory", "memory", (replica: number) => engine.memory.shortReplicas.includes(replica)],
    ["disk", "disk space", (replica: number) => engine.disk.lacksRoom(replica)],
  ] as const;
  for (const [reason, what, isShort] of shortages) {
    const short = members
      .filter(({ nodeId, replica }) => gained.has(nodeId) && isShort(replica))
      .map(({ nodeId }) => nodeId);
    if (short.length === 0) continue;
    throw refused(reason, `More replicas need more ${what} on ${short.join(", ")}: see \`mufakat status\`.`, short);
  }
}

function refused(reason: string, message: string, nodes: readonly string[]): ApiError {
  return new ApiError("replicas_refused", { message, details: { reason, nodes } });
}

/**
 * Applies `--queue-replicas` to a running cluster. A number takes effect only when the cluster is created, because the
 * cluster's id is derived from it. `all` is submitted through the log instead, unless an operator has set a count. A
 * flag that has no effect causes a warning.
 */
class FlagFollower {
  private isRequesting = false;
  private warning = "";
  private readonly warnFromMs: number;

  constructor(
    private readonly context: NodeContext,
    private readonly request: (count: ReplicaCount) => Promise<unknown>,
  ) {
    this.warnFromMs = context.clock.monotonicMs() + WARN_AFTER_MS;
  }

  tick(): void {
    const { configuration, groups, engine } = this.context;
    const { raft } = groups.control;
    const wanted = configuration.queueReplicas;
    const count = engine.shards.replicaCount;
    if (wanted === count || this.isRequesting || raft.leader === 0) return;
    if (wanted !== "all" || raft.configuration.facts?.replicaCount !== undefined) {
      return this.warn(`The cluster's count is ${count}, and \`mufakat cluster replicas\` changes it.`);
    }
    this.isRequesting = true;
    void this.request(wanted)
      .catch((error: unknown) => this.warn(messageOf(error)))
      .finally(() => (this.isRequesting = false));
  }

  private warn(why: string): void {
    const { clock, log, configuration } = this.context;
    if (why === this.warning || clock.monotonicMs() < this.warnFromMs) return;
    this.warning = why;
    log.warn({}, `--queue-replicas ${configuration.queueReplicas} is not in effect. ${why}`);
  }
}
