import { isDeepStrictEqual } from "node:util";
import { eventually } from "../support/eventually.ts";
import { type NodeClient, success } from "../support/cluster/node-client.ts";
import type { ProcessCluster } from "../support/cluster/process-cluster.ts";
import type { TortureClient } from "./client.ts";
import type { Fields, History, RecoveryRecord, ReplicaRecord } from "./history.ts";
import type { Members } from "./members.ts";
import { showCache } from "./workload/cached-values.ts";
import type { JobApplications } from "./workload/jobs.ts";
import { drain, showQueues } from "./workload/messages/ends.ts";
import { circling, locks, messageQueues, residue, resources, semaphores, sentinel } from "./workload/names.ts";
import type { Pipelines } from "./workload/pipelines/pipelines.ts";

/** A generous deadline for elections, log replay and reconnection. */
const DEADLINE_MS = 45_000;
/** An item passes up to seven places, and may wait for a timeout in each. */
const PIPELINES_MS = 120_000;
/** Matches the locks that stay held until the end. */
const KEPT = /^(sentinel|residue)-/;
const everySemaphore = [...semaphores, ...circling, residue, sentinel].map(({ semaphore }) => semaphore);
const busySemaphores = [...semaphores, ...circling].map(({ semaphore }) => semaphore);

/** Checks that the cluster recovers after the last fault, and records each result. */
export class Recovery {
  constructor(
    private readonly cluster: ProcessCluster,
    private readonly members: Members,
    private readonly history: History,
  ) {}

  /** Checks that all nodes agree on a leader, are ready and serve requests. */
  async everyNodeServes(client: TortureClient): Promise<void> {
    await this.demand("a leader that all nodes agree on", () => this.cluster.leader(this.members.ids, DEADLINE_MS));
    for (const id of this.members.ids) {
      await this.demand(`${id} is ready`, () => this.cluster.ready(id, DEADLINE_MS));
      await this.demand(`${id} grants and releases a lock`, () =>
        eventually(() => this.serves(client, id), { deadlineMs: DEADLINE_MS, what: "a definite answer" }),
      );
    }
  }

  /** Checks that every group has all its replicas. */
  async everyGroupIsWhole(): Promise<void> {
    await this.demand("every group is fully replicated", async () => {
      // Pass no signal, so that the check also runs after faults were abandoned for taking too long.
      const lacks = await this.members.lacks({ deadlineMs: DEADLINE_MS });
      if (lacks !== undefined) throw new Error(lacks);
    });
  }

  /** Checks that the workloads leaked no lock, permit or session. */
  async nothingIsLeft(): Promise<void> {
    const client = this.cluster.client(this.members.ids[0] ?? "");
    let left: readonly string[] = [];
    await this.demand("no lock, permit or session is leaked", async () => {
      await eventually(
        async () => {
          const { locks } = success(await client.locks());
          const { sessions } = success(await client.call<{ sessions: readonly unknown[] }>("GET", "/sessions"));
          const used = await Promise.all(busySemaphores.map((name) => client.semaphore(name).then(success)));
          const permits = used.filter(({ limit }) => limit !== null).map(({ semaphore }) => `semaphore ${semaphore}`);
          left = [...Object.keys(locks).filter((name) => !KEPT.test(name)), ...permits];
          return left.length === 0 && sessions.length <= 1;
        },
        { deadlineMs: DEADLINE_MS, intervalMs: 200, what: () => `locks left: ${left.join(", ")}` },
      );
    });
  }

  /** Drains the queues until only dead letters remain, then records every node's view of them. */
  async queuesAreDrained(client: TortureClient): Promise<void> {
    const drained = messageQueues.map((queue, i) =>
      this.demand(`${queue} is drained`, () => drain(client.another(i), queue, AbortSignal.timeout(DEADLINE_MS))),
    );
    await Promise.all(drained);
    for (const id of this.members.ids) {
      const node = { id, url: this.cluster.url(id) };
      await this.demand(`${id} shows all queues`, () => showQueues(client, node, AbortSignal.timeout(DEADLINE_MS)));
    }
  }

  /** Lets the workers finish every job, then records the jobs that the cluster has. */
  async jobsAreDone(jobs: JobApplications): Promise<void> {
    await this.demand("every job finishes", () => jobs.drain(DEADLINE_MS));
    await this.demand("the completed jobs can be listed", () => jobs.show());
  }

  /** Lets the pipelines finish their work, then records the items that the cluster still has. */
  async pipelinesAreDrained(pipelines: Pipelines): Promise<void> {
    const url = this.cluster.url(this.members.ids[0] ?? "");
    await this.demand("the pipelines finish their work", () => pipelines.drain(url, PIPELINES_MS));
    await pipelines.stop();
    await this.demand("the items can be listed", () => pipelines.takeCensus(url));
  }

  /** Checks that every node reads the writes of every other node. */
  async cachesAgree(client: TortureClient): Promise<void> {
    const nodes = this.members.ids.map((id) => ({ id, url: this.cluster.url(id) }));
    await this.demand("every node reads the cache writes of every other node", () =>
      showCache(client, nodes, AbortSignal.timeout(DEADLINE_MS)),
    );
  }

  /** Records every node's local state at the same index. */
  async compareReplicas(): Promise<void> {
    await this.demand("all replicas reach one index", async () => {
      const replicas = await eventually(
        async () => {
          const copies = await Promise.all(this.members.ids.map((id) => copyOf(id, this.cluster.client(id))));
          const [first] = copies;
          const together = copies.every((copy) => copy !== undefined && copy.as_of_index === first?.as_of_index);
          return together ? copies.filter((copy) => copy !== undefined) : undefined;
        },
        { deadlineMs: DEADLINE_MS, what: "local reads at the same index" },
      );
      for (const replica of replicas) this.history.add<ReplicaRecord>(replica);
    });
  }

  /** Records every node's final view for the checker. A fence reveals its highest token when it rejects token 1. */
  async everyNodeShows(client: TortureClient): Promise<void> {
    for (const id of this.members.ids) {
      const node = { id, url: this.cluster.url(id) };
      await client.settle("locks.list", {}, { first: { node } });
      await client.settle("locks.inspect", { lock_name: "sentinel-led" }, { first: { node } });
      for (const semaphore of everySemaphore) {
        await client.settle("semaphores.inspect", { semaphore }, { first: { node } });
      }
      const guarded = [...resources, ...locks.map((lock) => `of-${lock}`)];
      for (const resource of guarded) await client.settle("fences.check", { resource, token: 1 }, { first: { node } });
    }
  }

  private async serves(client: TortureClient, id: string): Promise<boolean> {
    const node = { id, url: this.cluster.url(id) };
    const held = { lock_name: `recovered-${id}`, owner: client.fresh() };
    const grant = await client.send("locks.acquire", { ...held, ttl: 5, timeout: 1 }, { node });
    if (grant.outcome !== "ok") return false;
    return (await client.send("locks.release", held, { node })).outcome === "ok";
  }

  /** Records whether the work succeeds. It must have a deadline of its own. */
  async demand(what: string, work: () => Promise<unknown>): Promise<void> {
    const from_us = this.history.nowUs();
    const failure = await work().then(
      () => undefined,
      (error: unknown) => (error instanceof Error ? (error.message.split("\n")[0] ?? "") : String(error)),
    );
    const done = failure === undefined;
    const said = done ? what : `${what} (${failure})`;
    this.history.add<RecoveryRecord>({ type: "recovery", what: said, done, from_us, to_us: this.history.nowUs() });
  }
}

/** Reads the node's local state. Returns undefined if the state changed between the first and last read. */
async function copyOf(id: string, node: NodeClient): Promise<Omit<ReplicaRecord, "n"> | undefined> {
  const ask = async (path: string) => success(await node.call<Fields>("GET", `${path}?consistency=local`));
  const locks = await ask("/locks");
  const sessions = await ask("/sessions");
  const states = await Promise.all(everySemaphore.map((name) => ask(`/semaphore/${name}`)));
  const after = await ask("/locks");
  const ageless = withoutAges(locks["locks"]) as Fields;
  if (!isDeepStrictEqual(ageless, withoutAges(after["locks"]))) return undefined;
  if (locks["as_of_index"] !== after["as_of_index"]) return undefined;
  const as_of_index = Number(locks["as_of_index"]);
  const listed = withoutAges(sessions["sessions"]) as readonly unknown[];
  const permits = Object.fromEntries(states.map((state) => [String(state["semaphore"]), withoutAges(state)]));
  return { type: "replica", node: id, as_of_index, locks: ageless, sessions: listed, semaphores: permits };
}

/** Removes the durations, which depend on the time of the read. */
function withoutAges(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutAges);
  if (typeof value !== "object" || value === null) return value;
  const kept = Object.entries(value).filter(([name]) => !/^(held_for|expires_in|waiting_for)_ms$/.test(name));
  return Object.fromEntries(kept.map(([name, field]) => [name, withoutAges(field)]));
}
