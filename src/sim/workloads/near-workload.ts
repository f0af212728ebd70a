import type { Prng } from "../../core/kernel/prng.ts";
import type { CacheJudge } from "../checks/cache-judge.ts";
import { SIM_LEASE_MS } from "../nodes/sim-cache.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { World } from "../world.ts";
import { simKeys } from "./cache-workload.ts";
import { NearClient } from "./near-client.ts";
import { FaultSchedule } from "../faults/fault-schedule.ts";

/**
 * The numbers of clients that a run may have. A faulty client delays writes, so some runs have no client and explore
 * the protocol between nodes more deeply.
 */
const CLIENTS = [0, 1, 2, 3];
const THINK_MS = 8;
/**
 * The fraction of hits after which the node that tracks the copy is made to fail. Random faults seldom hit such a node.
 */
const TRACKER_FAULTS = 0.03;
/** Half of all faults are restarts, because a client that was slow once keeps no copies for the rest of a run. */
const faults = ["is paused", "sleeps", "is cut off", "rests", "is killed", "is killed", "closes", "closes"] as const;

/**
 * Runs applications that read through near caches (in-process copies) while `CacheWorkload` writes, and injects faults
 * into them (rule C8).
 */
export class NearWorkload {
  private readonly clients = new Set<NearClient>();
  private lastClient = 0;
  private readonly schedule: FaultSchedule;

  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly judge: CacheJudge,
    private readonly random: Prng,
  ) {
    this.schedule = new FaultSchedule(world.scheduler, random);
    for (let left = random.pick(CLIENTS); left > 0; left--) this.start();
  }

  /** Call after every event. */
  check(): void {
    for (const client of this.clients) client.check(simKeys);
  }

  stop(): void {
    this.schedule.stop();
    for (const client of this.clients) {
      client.resume();
      client.rest();
    }
  }

  /**
   * Liveness probe: a new client reads until it has a hit. It then freezes, so the next write must wait for the
   * client's lease to expire.
   */
  probe(key: string, node: SimNode, done: () => void): void {
    const client = this.add();
    const read = (): void => {
      if (!client.read(key, node)) return this.world.scheduler.after(THINK_MS, 0, read);
      client.pause(false);
      done();
    };
    read();
  }

  private add(): NearClient {
    const client = new NearClient(`app${++this.lastClient}`, this.world, this.judge, this.random);
    this.clients.add(client);
    return client;
  }

  private start(): void {
    const client = this.add();
    this.run(client, this.random.int(this.nodes.length));
  }

  /** Reads until the next fault. Most reads of a key go to one node, which `offset` selects. */
  private run(client: NearClient, offset: number): void {
    const { random, nodes, world } = this;
    const faultAtMs = world.scheduler.nowMs + 4 * SIM_LEASE_MS * random.next();
    const read = (): void => {
      if (world.scheduler.nowMs >= faultAtMs) return this.injectClientFault(client, () => this.run(client, offset));
      const index = random.int(simKeys.length);
      const node = random.chance(0.05) ? random.pick(nodes) : (nodes[(index + offset) % nodes.length] as SimNode);
      const isHit = client.read(simKeys[index] as string, node);
      // Inject no fault once the network is healed. Clients still run then if an upgrade ends late, and nothing would
      // end a partition that began at that point.
      if (isHit && world.network.isBad && random.chance(TRACKER_FAULTS)) this.injectTrackerFault(node, client);
      this.schedule.after(2 * THINK_MS * random.next(), read);
    };
    read();
  }

  private injectClientFault(client: NearClient, proceed: () => void): void {
    const { random, world } = this;
    const fault = random.pick(faults);
    world.trace.add(0, `${client.name} ${fault}`);
    if (fault === "is killed" || fault === "closes") {
      client.end(fault === "closes");
      this.clients.delete(client);
      return this.start();
    }
    if (fault === "rests") client.rest();
    else if (fault === "is cut off") client.isCutOff = true;
    else client.pause(fault === "sleeps");
    this.schedule.after(random.pick([0.2, 2]) * SIM_LEASE_MS * random.next(), () => {
      client.resume();
      proceed();
    });
  }

  /**
   * Restarts the node at once, cuts it off from its peers, or shuts it down while the client cannot receive its
   * invalidations.
   */
  private injectTrackerFault(node: SimNode, client: NearClient): void {
    const { network, trace } = this.world;
    const fault = this.random.pick(["restart", "partition", "shutdown"]);
    trace.add(node.id, `tracks copies of ${client.name}, and suffers a ${fault}`);
    if (fault === "restart") {
      node.crash("process");
      node.start();
    } else if (fault === "partition") {
      const peers = this.nodes.filter((peer) => peer !== node);
      const blocks = peers.flatMap(({ id }) => [network.block(node.id, id), network.block(id, node.id)]);
      for (const unblock of blocks) this.schedule.after(2 * SIM_LEASE_MS, unblock);
    } else {
      node.stop(SIM_LEASE_MS);
      client.isCutOff = true;
      this.schedule.after(SIM_LEASE_MS, () => (client.isCutOff = false));
    }
  }
}
