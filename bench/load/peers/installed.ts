import { join } from "node:path";
import manifest from "../../../package.json" with { type: "json" };
import { postgresFolder } from "../../../test/support/postgres/postgres-server.ts";
import { pythonTools } from "../../../test/support/python/environments.ts";
import { commandOutput } from "../report/circumstances.ts";
import { ELASTICMQ_JAR } from "./elasticmq.ts";

/** Figures need the `current` version, since an old peer would flatter mufakat. A smoke test needs a `working` one. */
const PEERS = [
  { program: "etcd", name: "etcd", current: "3.7", working: "3.4", clients: ["@grpc/grpc-js"] },
  { program: "etcdctl", name: "etcdctl", current: "3.7", working: "3.4", clients: [] },
  { program: "go", name: "the Go clients of etcd and NATS", current: "1.27", working: "1.27", clients: [] },
  {
    program: "redis-server",
    name: "Redis, Redlock and BullMQ",
    current: "7.0",
    working: "6.2",
    clients: ["redlock", "bullmq"],
  },
  { program: "redis-cli", name: "redis-cli", current: "7.0", working: "6.2", clients: [] },
  { program: "curl", name: "curl", current: "7.82", working: "7.82", clients: [] },
  { program: "nats-server", name: "NATS", current: "2.15", working: "2.12", clients: ["@nats-io/jetstream"] },
  { program: "cometbft", name: "CometBFT", current: "0.38", working: "0.38", clients: [] },
  { program: "cc", name: "the slow disk", current: "0", working: "0", clients: [] },
  { program: "elasticmq", name: "ElasticMQ", current: "1.6", working: "1.5", clients: [] },
  { program: "postgres", name: "PostgreSQL", current: "15", working: "14", clients: ["pg", "bullmq"] },
  { program: "python3", name: "Python, with access to PyPI", current: "3.15", working: "3.15", clients: [] },
] as const;

export type PeerProgram = (typeof PEERS)[number]["program"];

export interface Peers {
  /** The versions of the usable programs and of their client libraries. */
  readonly versions: Readonly<Record<string, string>>;
  /** The other peers, each with the reason. */
  readonly skipped: readonly string[];
}

/** Looks for the wanted programs on the PATH. */
export function findPeers(
  wanted: readonly PeerProgram[],
  oldest: "current" | "working",
  versionOf = installedVersion,
): Peers {
  const versions: Record<string, string> = {};
  const skipped: string[] = [];
  for (const peer of PEERS.filter(({ program }) => wanted.includes(program))) {
    const version = versionOf(peer.program);
    if (version === undefined && peer.program === "elasticmq") {
      skipped.push("ElasticMQ: it needs `java` on the PATH, and the path of its server's jar in ELASTICMQ_JAR");
    } else if (version === undefined) {
      skipped.push(`${peer.name}: there is no \`${peer.program}\` on the PATH`);
    } else if (version.localeCompare(peer[oldest], "en", { numeric: true }) >= 0) {
      versions[peer.program] = version;
      for (const client of peer.clients) versions[client] = manifest.devDependencies[client];
    } else {
      skipped.push(`${peer.name}: \`${peer.program}\` ${version} is older than ${peer[oldest]}`);
    }
  }
  return { versions, skipped };
}

function installedVersion(program: string): string | undefined {
  if (program === "elasticmq") {
    return Bun.which("java") === null
      ? undefined
      : /elasticmq-server[^/]*-(\d+\.\d+\.\d+)\.jar/.exec(ELASTICMQ_JAR)?.[1];
  }
  if (program === "python3" && pythonTools.missing() !== false) return undefined;
  if (program === "cometbft") {
    // Its own version can lag behind that of its module: 0.40.1 reports 0.39.0.
    const built = commandOutput(["go", "version", "-m", Bun.which(program) ?? program]);
    return /\smod\s+\S+\s+v([\d.]+)/.exec(built)?.[1] ?? /[\d.]+/.exec(commandOutput([program, "version"]))?.[0];
  }
  const path = program === "postgres" ? join(postgresFolder() ?? "", program) : program;
  return /\d+\.\d+(\.\d+)?/.exec(
    commandOutput([path, ["go", "etcdctl"].includes(program) ? "version" : "--version"]),
  )?.[0];
}
