/** A simulated cluster whose links a test cuts, and the probes that show what each node really serves. */
import { spyOn } from "bun:test";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import * as outgoing from "../../../src/node/server/plumbing/outgoing/http-request.ts";
import { cli } from "../cli/cli-context.ts";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { queueOn } from "../docs/runbook/health-check.ts";
import { commands, type SimulatedLauncher } from "./launcher.ts";
import { simulatedLauncher } from "./simulate.ts";

/** The packets from the first node to the second are dropped. */
export type Cut = readonly [from: string, to: string];

export const SHARDS = Array.from({ length: 8 }, (_, at) => `shard ${at + 1}`);
export const SERVICES = ["locks", "cache", ...SHARDS];

/** A real connection ends after this long without an answer. */
const KEEPALIVE_MS = 6_000;
/** Long enough for a failed transfer of leadership and the next one. */
export const SETTLE_MS = 30_000;

export interface NodeService {
  readonly id: string;
  readonly isReady: boolean;
  readonly served: readonly string[];
}

/** Every direction of every link. */
export function directionsOf(size: number): Cut[] {
  const ids = Array.from({ length: size }, (_, at) => `node${at + 1}`);
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to) => [from, to] as const));
}

export function bothWays(...cuts: Cut[]): Cut[] {
  return cuts.flatMap(([from, to]) => [[from, to] as const, [to, from] as const]);
}

/** Cuts one to five links, a third of them in one direction only. */
export function randomCuts(size: number, random: Prng): Cut[] {
  const directions = directionsOf(size);
  const drawn = Array.from({ length: 1 + random.int(5) }, () => random.pick(directions));
  return drawn.flatMap((cut) => (random.chance(1 / 3) ? [cut] : bothWays(cut)));
}

export function describeCuts(cuts: readonly Cut[]): string {
  return [...new Set(cuts.map(([from, to]) => `${from}>${to}`.replaceAll("node", "")))].join(" ") || "nothing";
}

export class Topology implements AsyncDisposable {
  private constructor(
    readonly cluster: ProcessCluster,
    readonly launcher: SimulatedLauncher,
  ) {}

  /** Starts a cluster with the default timings, and waits until its shards are in their places. */
  static async start(size: number, flags: readonly string[] = []): Promise<Topology> {
    const launcher = simulatedLauncher();
    const topology = new Topology(await ProcessCluster.start({ size, launcher, flags }), launcher);
    await Bun.sleep(size > 3 ? 25_000 : 8_000);
    return topology;
  }

  /** @param endsConnections false leaves them open, as a firewall does that lets only the keepalives pass */
  async cut(cuts: readonly Cut[], forMs: number, endsConnections = true): Promise<void> {
    for (const [from, to] of cuts) this.cluster.blockOneWay(from, to);
    await Bun.sleep(Math.min(forMs, KEEPALIVE_MS));
    if (forMs <= KEEPALIVE_MS) return;
    if (endsConnections) for (const [from, to] of cuts) this.launcher.disconnect(from, to);
    await Bun.sleep(forMs - KEEPALIVE_MS);
  }

  /** Sends a write for every service through each running node. */
  probe(): Promise<NodeService[]> {
    return Promise.all(this.cluster.runningIds.map((id) => this.probeNode(id)));
  }

  /** The services that at least one node serves. */
  async served(): Promise<string[]> {
    const nodes = await this.probe();
    return SERVICES.filter((service) => nodes.some(({ served }) => served.includes(service)));
  }

  async status(...flags: string[]): Promise<string> {
    // Commands use `node:http`, which has no simulated form.
    using _ = spyOn(outgoing, "directFetch").mockImplementation((url, init) => fetch(url, init));
    const urls = this.cluster.runningIds.map((id) => this.cluster.url(id));
    return (await cli(["status", "--url", urls.join(","), ...flags], {}, commands)).stdout;
  }

  async spareNodes(): Promise<Record<"locks" | "cache" | "queues", number>> {
    return JSON.parse(await this.status("--json")).spare_nodes;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }

  private async probeNode(id: string): Promise<NodeService> {
    const client = this.cluster.client(id);
    const succeeds = async (method: string, path: string, body?: object): Promise<boolean> =>
      (await client.call(method, path, { body })).status < 300;
    // Six keys have their homes on several nodes.
    const writes = Array.from({ length: 6 }, () => succeeds("POST", `/cache/${crypto.randomUUID()}`, { data: 1 }));
    const [isReady, ...results] = await Promise.all([
      succeeds("GET", "/readyz"),
      succeeds("POST", `/lock/${crypto.randomUUID()}?ttl=1`),
      Promise.all(writes).then((each) => each.every(Boolean)),
      ...SHARDS.map((_, at) => succeeds("POST", `/queue/${queueOn(at + 1)}`, { id })),
    ]);
    return { id, isReady, served: SERVICES.filter((_, at) => results[at]) };
  }
}
