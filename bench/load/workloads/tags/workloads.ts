import { ours, peer, type Workload } from "../../rounds/workload.ts";
import { invalidations, keyvReads, survivors, taggedReads } from "./namespaces.ts";
import { fromCluster, fromOwnCache, withClusterDown, withoutCache } from "./next-pages.ts";

export const tagWorkloads: readonly Workload[] = [
  {
    name: "invalidate",
    title: "invalidations of a tag, one at a time",
    unit: "/s",
    contenders: [
      ours("100,000 entries", invalidations(Infinity)),
      ours("10 entries", invalidations(10), { against: "mufakat, 100,000 entries" }),
    ],
  },
  {
    name: "tagged-reads",
    title: "reads, 64 at once, one invalidation in 1,000",
    unit: "/s",
    contenders: [
      ours("near cache, two tags", taggedReads),
      peer("Keyv on Redis, no tags", keyvReads, { needs: ["redis-server"] }),
    ],
  },
  {
    name: "tags-crash",
    title: "hits after one of three nodes was killed",
    unit: "% of the entries",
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
    contenders: [
      ours("all nodes killed", withClusterDown("SIGKILL")),
      ours("all nodes paused", withClusterDown("SIGSTOP")),
      peer("no cache", withoutCache, { needs: [] }),
    ],
  },
];
