import { rm } from "node:fs/promises";
import type { Prng } from "../../src/core/kernel/prng.ts";
import { eventually } from "../support/eventually.ts";
import { call } from "../support/cluster/node-client.ts";
import type { ProcessCluster } from "../support/cluster/process-cluster.ts";
import type { TargetNode } from "./client.ts";

/**
 * The deadline for a membership change under concurrent faults. Continuous faults allow no true bound: two voters that
 * are partitioned every few seconds on a busy machine can lack a leader for a minute. Five minutes count as stuck.
 */
const CHANGE_MS = 300_000;
/** The deadline for a node's recovery under concurrent faults. Shards add it one at a time, some only after 20 s. */
const WHOLE_MS = 120_000;
const ANSWER_MS = 12_000;
/** Each group needs this many replicas, if there are enough nodes, to survive the loss of any one disk. */
const MIN_REPLICAS = 3;
/** How long clients keep using a node after its removal. */
const FORGET_MS = 1_500;

interface GroupStatus {
  readonly group: number;
  readonly leader: string | null;
  readonly voters: readonly string[];
  /** The replicas that the leader reports as in sync. Absent without a leader. */
  readonly in_sync?: readonly string[];
  readonly replicas_wanted?: number;
  readonly commit_index: number;
  readonly applied_index: number;
}

interface Status {
  readonly members: readonly {
    readonly node_id: string;
    readonly replica: number;
    readonly role: string;
  }[];
  readonly groups: readonly GroupStatus[];
}

/** Tracks and changes the cluster's membership as an operator would. */
export class Members {
  /** The nodes that clients use. The list changes in place during the run. */
  readonly known: TargetNode[] = [];
  replicaCount = "3";
  private current: readonly string[];

  /** @param log receives the reply to each membership request */
  constructor(
    private readonly cluster: ProcessCluster,
    initialMembers: readonly string[],
    private readonly log: (line: string) => void,
    /** Aborts all waits when the run is over. */
    private readonly signal?: AbortSignal,
  ) {
    this.current = initialMembers;
    for (const id of initialMembers) this.known.push(this.target(id));
  }

  get ids(): readonly string[] {
    return this.current;
  }

  /** Nodes that could join. */
  get spare(): readonly string[] {
    return this.cluster.ids.filter((id) => !this.current.includes(id));
  }

  others(id: string): string[] {
    return this.current.filter((other) => other !== id);
  }

  /** Starts a node without data, with `--join`. */
  join(id: string, prng: Prng): void {
    this.cluster.startNode(id, { "--join": this.cluster.url(prng.pick(this.others(id))) });
  }

  /** @throws if the node does not become a voter in time */
  async joined(id: string): Promise<void> {
    await eventually(async () => (await this.roleOf(id)) === "voter", {
      deadlineMs: CHANGE_MS,
      intervalMs: 200,
      what: `${id} becomes a voter`,
      signal: this.signal,
    });
    if (!this.current.includes(id)) this.current = [...this.current, id].toSorted();
    if (!this.known.some((node) => node.id === id)) this.known.push(this.target(id));
  }

  /** @throws if the node is not removed in time */
  async remove(id: string, prng: Prng): Promise<void> {
    // `unknown_node` means that an earlier attempt with an unknown outcome succeeded.
    await this.carryOut(prng, "DELETE", `/cluster/nodes/${id}`, undefined, (code) => code === "unknown_node");
    this.current = this.others(id);
  }

  /** Retires the node's replica so that it can rejoin without data. @throws if it is not replaced in time */
  async replace(id: string, prng: Prng): Promise<void> {
    const before = await this.replicaOf(id);
    // Never replace twice: the second request would retire the replica that has just joined.
    await this.carryOut(prng, "POST", "/cluster/nodes", { node_id: id, replace: true }, async () => {
      const now = await this.replicaOf(id);
      return before !== undefined && now !== undefined && now !== before;
    });
  }

  /** The request is refused while a node is down, and repeated until then. @throws if it does not succeed in time */
  async setReplicas(count: string, prng: Prng): Promise<void> {
    await this.carryOut(prng, "PUT", "/cluster/replicas", { queue_replicas: count }, () => false);
    this.replicaCount = count;
  }

  /** Removes the node from the clients' list after a delay. */
  forget(id: string): void {
    setTimeout(() => {
      const at = this.known.findIndex((node) => node.id === id);
      if (at >= 0 && !this.current.includes(id)) this.known.splice(at, 1);
    }, FORGET_MS);
  }

  /**
   * Waits until the node is ready and all replicas of every group have applied the entries committed before this call.
   * Otherwise the next node could lose its disk while this one has recovered only the locks, and a shard would lose two
   * of three replicas.
   *
   * @throws at the deadline
   */
  async whole(id: string): Promise<void> {
    const wanted = new Map<number, number>();
    await eventually(
      async () => {
        const asked = this.current.map(async (other) => [other, (await this.statusOf(other))?.groups ?? []] as const);
        return areWhole(new Map(await Promise.all(asked)), wanted);
      },
      { deadlineMs: WHOLE_MS, intervalMs: 200, what: "every group has its replicas", signal: this.signal },
    );
    await this.cluster.ready(id, WHOLE_MS);
  }

  /**
   * Waits until every group has all its replicas in sync, so that one node can safely lose its data.
   *
   * @returns undefined on success, otherwise a description of the missing replicas
   */
  async lacks(
    { deadlineMs, signal }: { readonly deadlineMs: number; readonly signal?: AbortSignal | undefined } = {
      deadlineMs: WHOLE_MS,
      signal: this.signal,
    },
  ): Promise<string | undefined> {
    let lacking: readonly string[] = ["the time for faults is over"];
    try {
      await eventually(
        async () => {
          const answers = await Promise.all(this.current.map((id) => this.statusOf(id)));
          lacking = lackingIn(new Map(this.current.map((id, i) => [id, answers[i]?.groups ?? []])));
          return lacking.length === 0;
        },
        { deadlineMs, intervalMs: 200, what: "every group is fully replicated", signal },
      );
      return undefined;
    } catch {
      return lacking.join("; ");
    }
  }

  async wipe(id: string): Promise<void> {
    // The directory may be a mount point. Then only its contents are removed, and `rm` fails.
    await rm(this.cluster.node(id).dataDirectory, { recursive: true, force: true }).catch(() => undefined);
  }

  private async carryOut(
    prng: Prng,
    method: string,
    path: string,
    body: unknown,
    isDone: (code: string | undefined) => boolean | Promise<boolean>,
  ): Promise<void> {
    let code: string | undefined;
    await eventually(
      async () => {
        if (await isDone(code)) return true;
        const through = prng.pick(this.current);
        const url = `${this.cluster.url(through)}${path}`;
        const startMs = performance.now();
        const reply = await call(method, url, { body, timeoutMs: ANSWER_MS }).catch(() => undefined);
        code = reply === undefined || reply.status === 200 ? undefined : reply.body.error.code;
        const answer = reply === undefined ? "no answer" : `${reply.status} ${code ?? ""}`.trimEnd();
        const tookMs = Math.round(performance.now() - startMs);
        this.log(`${method} ${path} at ${through}: ${answer} after ${tookMs} ms`);
        return reply?.status === 200;
      },
      {
        deadlineMs: CHANGE_MS,
        intervalMs: 300,
        signal: this.signal,
        what: `${method} ${path} ${JSON.stringify(body ?? {})}`,
      },
    );
  }

  /** Waits for a leader and asks it for the node's replica id. Returns 0 for a non-member. */
  private replicaOf(id: string): Promise<number | undefined> {
    const look = async (): Promise<{ readonly replica: number } | undefined> => {
      const status = await this.leaderStatus();
      if (status === undefined) return undefined;
      return { replica: status.members.find(({ node_id }) => node_id === id)?.replica ?? 0 };
    };
    const options = { deadlineMs: CHANGE_MS, intervalMs: 200, what: "a leader", signal: this.signal };
    return eventually(look, options).then(
      ({ replica }) => replica,
      () => undefined,
    );
  }

  private async roleOf(id: string): Promise<string | undefined> {
    return (await this.leaderStatus())?.members.find(({ node_id }) => node_id === id)?.role;
  }

  /** Returns the status from the control group's leader. */
  private async leaderStatus(): Promise<Status | undefined> {
    for (const id of this.current) {
      const status = await this.statusOf(id);
      if (status?.groups[0]?.leader === id) return status;
    }
    return undefined;
  }

  private async statusOf(id: string): Promise<Status | undefined> {
    const url = `${this.cluster.url(id)}/cluster?consistency=local`;
    const reply = await call<Status>("GET", url, { timeoutMs: 1_000 }).catch(() => undefined);
    return reply?.status === 200 ? reply.body : undefined;
  }

  private target(id: string): TargetNode {
    return { id, url: this.cluster.url(id) };
  }
}

/**
 * Whether every group has enough voters and all have caught up. Each group's leader supplies its voter list.
 *
 * @param nodes the groups that each member reports
 * @param wanted the index that each group must reach; missing groups are added with their current commit index
 */
export function areWhole(nodes: ReadonlyMap<string, readonly GroupStatus[]>, wanted: Map<number, number>): boolean {
  const all = [...nodes].flatMap(([node, groups]) => groups.map((status) => ({ node, status })));
  const groups = Map.groupBy(all, ({ status }) => status.group);
  if (groups.size === 0) return false;
  return [...groups].every(([group, replicas]) => {
    const leader = replicas.find(({ node, status }) => status.leader === node);
    // A new leader does not know the commit index yet.
    if (leader === undefined || leader.status.commit_index === 0) return false;
    const committed = wanted.get(group) ?? Math.max(...replicas.map(({ status }) => status.commit_index));
    wanted.set(group, committed);
    const { voters } = leader.status;
    const behind = voters.filter((voter) => {
      const own = replicas.find(({ node }) => node === voter)?.status;
      return own === undefined || own.applied_index < committed;
    });
    return behind.length === 0 && voters.length >= Math.min(MIN_REPLICAS, nodes.size);
  });
}

/**
 * Describes the groups with too few replicas in sync. It uses each leader's report, because others may be stale.
 *
 * @param nodes the groups that each member reports; empty if the member does not answer
 */
export function lackingIn(nodes: ReadonlyMap<string, readonly GroupStatus[]>): string[] {
  const silent = [...nodes].filter(([, groups]) => groups.length === 0).map(([node]) => `${node} does not answer`);
  const groups = new Set([...nodes.values()].flatMap((all) => all.map(({ group }) => group)));
  const lacking = [...groups].flatMap((group) => {
    const leader = [...nodes].find(([node, all]) => all.find((each) => each.group === group)?.leader === node);
    const status = leader?.[1].find((each) => each.group === group);
    if (status === undefined) return [`group ${group} has no leader`];
    const { in_sync: whole = [], replicas_wanted: wanted = Math.min(MIN_REPLICAS, nodes.size) } = status;
    return whole.length >= wanted ? [] : [`group ${group} is whole on ${whole.length} of ${wanted} nodes`];
  });
  return [...silent, ...lacking];
}
