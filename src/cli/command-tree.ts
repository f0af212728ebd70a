/** The command tree. Both `--help` and docs/reference/commands.md are generated from it. */
import { buildRouteMap, type RouteMap } from "@stricli/core";
import type { CliContext } from "./context.ts";
import type { Target } from "./support/definition/command-line.ts";

/** Loading every command costs ten times as much as running a short one, so each is loaded only when it is named. */
const loaders: Readonly<Record<string, () => Promise<Target>>> = {
  up: async () => (await import("./commands/up.ts")).upCommand,
  serve: async () => (await import("./commands/serve.ts")).serveCommand,
  status: async () => (await import("./commands/status.ts")).statusCommand,
  lock: async () => (await import("./commands/lock.ts")).lockRoutes,
  session: async () => (await import("./commands/lock.ts")).sessionRoutes,
  semaphore: async () => (await import("./commands/lock.ts")).semaphoreRoutes,
  queue: async () => (await import("./commands/queue.ts")).queueRoutes,
  jobs: async () => (await import("./commands/jobs.ts")).jobRoutes,
  topic: async () => (await import("./commands/topic.ts")).topicRoutes,
  store: async () => (await import("./commands/store.ts")).storeRoutes,
  cache: async () => (await import("./commands/cache.ts")).cacheRoutes,
  ledger: async () => (await import("./commands/ledger.ts")).ledgerRoutes,
  cluster: async () => (await import("./commands/cluster.ts")).clusterRoutes,
  ring: async () => (await import("./commands/ring.ts")).ringRoutes,
  init: async () => (await import("./commands/init.ts")).initCommand,
  certs: async () => (await import("./commands/certs.ts")).certsRoutes,
  token: async () => (await import("./commands/token.ts")).tokenRoutes,
  audit: async () => (await import("./commands/audit.ts")).auditRoutes,
  backup: async () => (await import("./commands/backup.ts")).backupCommand,
  backups: async () => (await import("./commands/backups.ts")).backupsRoutes,
  restore: async () => (await import("./commands/recovery.ts")).restoreCommand,
  recover: async () => (await import("./commands/recovery.ts")).recoverCommand,
  healthcheck: async () => (await import("./commands/healthcheck.ts")).healthcheckCommand,
  bench: async () => (await import("./commands/bench.ts")).benchRoutes,
  sim: async () => (await import("./commands/sim.ts")).simCommand,
  demo: async () => (await import("./commands/demo.ts")).demoCommand,
  completion: async () => (await import("./commands/completion.ts")).completionRoutes(loadCommands),
  version: async () => (await import("./commands/version.ts")).versionCommand,
  licenses: async () => (await import("./commands/version.ts")).licensesCommand,
};

/** Loads the commands and groups with these names, or the whole tree. */
export async function loadCommands(names: readonly string[] = Object.keys(loaders)): Promise<RouteMap<CliContext>> {
  const routes: Record<string, Target> = {};
  for (const [name, load] of Object.entries(loaders)) if (names.includes(name)) routes[name] = await load();
  return buildRouteMap({
    routes,
    docs: { brief: "Locks, queues, jobs, topics, stores, a coherent cache and a Byzantine fault-tolerant ledger" },
  });
}

/** Loads the part of the tree that a command line can reach. The main help and an unknown command need all of it. */
export function loadCommandsFor([first = ""]: readonly string[]): Promise<RouteMap<CliContext>> {
  if (first === "--version" || first === "-v") return loadCommands(["version"]);
  // `cluster ls` is an alias of `status`.
  if (first === "cluster") return loadCommands([first, "status"]);
  return Object.hasOwn(loaders, first) ? loadCommands([first]) : loadCommands();
}
