/** Whatever links are cut, `/readyz`, `mufakat status` and `--stop-wait` tell the truth (rule R11). */
import { simulate } from "../support/simulated/simulate.ts";
import { describe, expect, test } from "bun:test";
import { Prng } from "../../src/core/kernel/prng.ts";
import { variedSeed, variedSeeds } from "../support/seed.ts";
import {
  bothWays,
  type Cut,
  describeCuts,
  directionsOf,
  type NodeService,
  randomCuts,
  SERVICES,
  SETTLE_MS,
  SHARDS,
  Topology,
} from "../support/simulated/topology.ts";
import { TIMEOUT_MS, seeds } from "./runs.ts";

const STOP_WAIT = ["--stop-wait", "600"];
const LAPSE_MEMORY_MS = 60_000;

const lackedBy = ({ served }: NodeService, services: readonly string[]) => services.filter((s) => !served.includes(s));

/**
 * If one node serves all that any node does, so must every ready node. Otherwise, which takes several cuts among more
 * than three nodes, the ready nodes serve the same, and no node serves that and more.
 */
function expectTrueReadiness(nodes: readonly NodeService[]): void {
  const possible = SERVICES.filter((service) => nodes.some(({ served }) => served.includes(service)));
  const ready = nodes.filter(({ isReady }) => isReady);
  if (possible.includes("locks")) expect(ready).not.toBeEmpty();
  const isSplit = nodes.every((node) => lackedBy(node, possible).length > 0);
  if (nodes.length <= 3) expect(isSplit).toBeFalse();
  const wanted = isSplit ? (ready[0]?.served ?? []) : possible;
  for (const node of ready) expect(node).toMatchObject({ served: wanted });
  const complete = ready.length === 0 ? [] : nodes.filter((node) => lackedBy(node, wanted).length === 0);
  for (const node of complete) expect(node).toMatchObject({ served: wanted, isReady: true });
}

/** Kills as many nodes as `status` allows. It takes the best connected ones, which the others need most. */
async function expectTrueSpares(topology: Topology, cuts: readonly Cut[], random: Prng): Promise<void> {
  const spare = await topology.spareNodes();
  const weights = new Map(
    topology.cluster.ids.map((id) => [id, cuts.filter((cut) => cut.includes(id)).length + random.next()]),
  );
  const victims = topology.cluster.ids.toSorted((a, b) => weights.get(a)! - weights.get(b)!);
  for (let down = 0; down <= Math.max(spare.locks, spare.queues); down++) {
    if (down > 0) await topology.cluster.kill(victims[down - 1]!);
    if (down > 0) await Bun.sleep(SETTLE_MS / 2);
    const promised = [...(down <= spare.locks ? ["locks", "cache"] : []), ...(down <= spare.queues ? SHARDS : [])];
    expect(await topology.served()).toEqual(expect.arrayContaining(promised));
  }
}

/** Tells a node to stop. Whether it stops or waits, the cluster must lose nothing by it. */
async function expectSafeStop(topology: Topology, id: string): Promise<void> {
  const before = await topology.served();
  topology.cluster.signal(id, "SIGTERM");
  await Bun.sleep(SETTLE_MS / 2);
  expect(await topology.served()).toEqual(expect.arrayContaining(before));
}

describe("three nodes", () => {
  const directions = directionsOf(3);
  const patterns = Array.from({ length: 2 ** directions.length }, (_, bits) => ({
    bits,
    cuts: directions.filter((_, at) => (bits >> at) & 1),
  }));

  for (const { bits, cuts } of patterns) {
    test(
      `with ${describeCuts(cuts)} cut`,
      () =>
        simulate(variedSeed(bits), async ({ random }) => {
          await using topology = await Topology.start(3, STOP_WAIT);
          await topology.cut(cuts, SETTLE_MS / 2, random.chance(0.5));
          expectTrueReadiness(await topology.probe());
          const { locks } = await topology.spareNodes();
          if (locks > 0) await expectTrueSpares(topology, cuts, random);
          // The patterns include every permutation of the nodes, so this covers each node's position.
          else await expectSafeStop(topology, "node3");
        }),
      TIMEOUT_MS,
    );
  }

  test("the node between two others waits with its stop until their link is back", () =>
    simulate(variedSeed(1), async () => {
      await using topology = await Topology.start(3, STOP_WAIT);
      await topology.cut(bothWays(["node1", "node2"]), SETTLE_MS / 2);
      const status = await topology.status();
      expect(status).toContain("locks and cache: no further node may fail");
      expect(status).toContain("node1 and node2 cannot reach each other");
      expect(status).toMatch(/node[12] is not ready: it cannot serve the cache/);
      topology.cluster.signal("node3", "SIGTERM");
      await Bun.sleep(120_000);
      expect(topology.cluster.runningIds).toContain("node3");
      expect(topology.cluster.node("node3").output).toContain("the link between node1 and node2");
      topology.cluster.heal();
      await Bun.sleep(5_000);
      expect(topology.cluster.runningIds).not.toContain("node3");
    }));
});

describe("five nodes", () => {
  for (const seed of variedSeeds(1, Math.ceil(seeds / 10))) {
    const cuts = randomCuts(5, new Prng(seed));
    test(
      `with ${describeCuts(cuts)} cut (seed ${seed})`,
      () =>
        simulate(seed, async ({ random }) => {
          const replicas = random.chance(0.3) ? "5" : "3";
          await using topology = await Topology.start(5, [...STOP_WAIT, "--queue-replicas", replicas]);
          await topology.cut(cuts, SETTLE_MS, random.chance(0.5));
          expectTrueReadiness(await topology.probe());
          if (random.chance(0.5)) await expectTrueSpares(topology, cuts, random);
          else await expectSafeStop(topology, `node${1 + random.int(5)}`);
        }),
      TIMEOUT_MS,
    );
  }

  test("a node that reaches only one other is no spare, and only it is blamed", () =>
    simulate(variedSeed(2), async () => {
      await using topology = await Topology.start(5);
      await topology.cut(bothWays(["node5", "node1"], ["node5", "node2"], ["node5", "node3"]), SETTLE_MS);
      expect((await topology.spareNodes()).locks).toBe(1);
      const blamed = (await topology.status()).match(/^\S+(?= is unhealthy and avoids leading| is not ready)/gm);
      expect(new Set(blamed)).toEqual(new Set(["node5"]));
    }));

  test("a shard without a majority leaves the other nodes ready", () =>
    simulate(variedSeed(3), async () => {
      await using topology = await Topology.start(5);
      for (const id of ["node4", "node5"]) await topology.cluster.kill(id);
      await Bun.sleep(SETTLE_MS);
      for (const node of await topology.probe()) {
        expect(node.served).not.toEqual(SERVICES);
        expect(node.isReady).toBeTrue();
      }
    }));
});

describe.each([3, 5])("%d nodes with flapping links", (size) => {
  for (const seed of variedSeeds(1, Math.ceil(seeds / 40))) {
    const cuts = randomCuts(size, new Prng(seed));
    test(
      `${describeCuts(cuts)} (seed ${seed})`,
      () =>
        simulate(seed, async ({ random }) => {
          await using topology = await Topology.start(size);
          for (let lapse = 0; lapse < 5; lapse++) {
            await topology.cut(cuts, 500 + random.int(8_000));
            topology.cluster.heal();
            await Bun.sleep(500 + random.int(6_000));
          }
          // Shards may move once more when the lapses are forgotten, and readiness follows a move only after 3 s.
          await topology.cut(cuts, LAPSE_MEMORY_MS + SETTLE_MS);
          expectTrueReadiness(await topology.probe());
          topology.cluster.heal();
          await Bun.sleep(5_000);
          for (const node of await topology.probe()) expect(node).toMatchObject({ isReady: true, served: SERVICES });
        }),
      TIMEOUT_MS,
    );
  }
});
