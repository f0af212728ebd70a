import { rateOf } from "../../clients/closed-loop.ts";
import { driven } from "../../clients/driven.ts";
import type { Servers } from "../../drivers/setups.ts";
import { redisPorts } from "../../peers/redis.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import { ourPorts } from "../../servers/mufakat.ts";
import { fromCluster, fromOwnCache, withClusterDown, withoutCache } from "./next-pages.ts";
import { survivors } from "./survivors.ts";

function shopping(name: "onMufakat" | "onKeyv", portsOf: (stage: Stage) => Promise<number[]>): Load {
  return driven<Servers>({
    driver: `tags.${name}`,
    variant: name,
    setup: async (stage) => ({ ports: await portsOf(stage) }),
    sample: (tallies) => ({ ...rateOf(tallies), staleReads: tallies[0]?.staleReads ?? 0 }),
  });
}

const taggedReads = shopping("onMufakat", ourPorts);
const keyvReads = shopping("onKeyv", (stage) => redisPorts(stage, "nothing"));

export const tagWorkloads: readonly Workload[] = [
  {
    name: "tagged-reads",
    title: "reads, 64 at once, one invalidation in 1,000",
    unit: "/s",
    warmOperations: 200_000,
    contenders: [
      ours("near cache, two tags", taggedReads),
      peer("Keyv on Redis, no tags", keyvReads, { needs: ["redis-server"] }),
    ],
  },
  {
    name: "tags-crash",
    title: "hits after one of three nodes was killed",
    unit: "% of the entries",
    startsCold: true,
    contenders: [
      ours("plain keys", survivors(undefined)),
      ours(
        "a namespace, no tags",
        survivors(() => []),
      ),
      ours(
        "a namespace, two tags",
        survivors((id) => [`product:${id}`, `category:${id % 7}`]),
      ),
    ],
  },
  {
    name: "next-cached",
    title: "a cached page of Next.js",
    unit: "ms",
    warmOperations: 300,
    contenders: [
      ours("", fromCluster(0)),
      ours("near cache", fromCluster(16)),
      peer("Next.js's own cache", fromOwnCache, { needs: [] }),
    ],
  },
  {
    name: "next-outage",
    title: "a page of Next.js",
    unit: "ms",
    warmOperations: 300,
    contenders: [
      ours("all nodes killed", withClusterDown("SIGKILL")),
      ours("all nodes paused", withClusterDown("SIGSTOP")),
      peer("no cache", withoutCache, { needs: [] }),
    ],
  },
];
