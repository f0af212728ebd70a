/** Opens the three data directories that `record-cluster.ts` left behind when it killed a cluster of a release. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Launcher } from "../cluster/launcher.ts";
import { ProcessCluster, type Program } from "../cluster/process-cluster.ts";
import type { SampleJobs } from "./sample-jobs.ts";

/** Where a cluster keeps its queues. A recording with Redis has its `dump.rdb` too. */
export type QueueStore = "embedded" | "redis";

/** The content of `cluster.json`. */
export interface RecordedCluster {
  /** It was killed first. The others have since compacted their logs past the end of its log. */
  readonly lagging: string;
  /** It was killed second, and has every confirmed write. */
  readonly complete: string;
  /** It was killed last, as the leader. Its log ends in entries that no other node has. */
  readonly withTail: string;
  /** Recordings with embedded queues have jobs from 0.3.0 on. */
  readonly jobs: readonly SampleJobs[];
}

/** The name of the lock, and the body of the messages, that were never committed. */
export const UNCOMMITTED = "never-committed";
/** The queues of those messages. They are many, so that the last node leads the shard of some. */
export const TAIL_QUEUES = Array.from({ length: 16 }, (_, i) => `tail-${i}`);
/** The number of locks `late-N`, and of messages in the queue `late-backlog`, that the lagging node has missed. */
export const MISSED = 600;

/** Three stopped nodes on the data directories and keys in `path`. Disposal removes `path`. */
export async function clusterAt(
  path: string,
  program: Program,
  { redisUrl, launcher }: { readonly redisUrl?: string | undefined; readonly launcher?: Launcher } = {},
): Promise<ProcessCluster> {
  const file = (name: string) => join(path, "keys", name);
  const hasTokens = existsSync(file("access.json"));
  const cluster = await ProcessCluster.start({
    size: 3,
    program,
    launcher,
    directory: path,
    startOnly: [],
    checksRedis: true,
    environment: (id) => ({
      MUFAKAT_GENESIS: file("genesis.json"),
      MUFAKAT_SECRETS: file(`${id}.secrets.json`),
      ...(hasTokens && { MUFAKAT_TOKENS: "require", MUFAKAT_ACCESS: file("access.json") }),
      ...(redisUrl !== undefined && { MUFAKAT_QUEUE_STORE: "redis", MUFAKAT_REDIS: redisUrl }),
    }),
  });
  if (hasTokens) cluster.adminToken = readFileSync(file("admin.token"), "utf8").trim();
  return cluster;
}

/** The variables that direct commands to the running nodes. */
export function variablesOf(cluster: ProcessCluster): Record<string, string> {
  const { adminToken, runningIds } = cluster;
  const urls = runningIds.map((id) => cluster.url(id));
  return { MUFAKAT_URL: urls.join(), ...(adminToken !== undefined && { MUFAKAT_TOKEN: adminToken }) };
}
