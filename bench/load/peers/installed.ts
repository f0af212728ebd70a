import manifest from "../../../package.json" with { type: "json" };
import { outputOf } from "../report/circumstances.ts";

/** Figures need the `current` version, since an old peer would flatter mufakat. A smoke test needs a `working` one. */
const PEERS = [
  { program: "etcd", name: "etcd", current: "3.7", working: "3.4", clients: ["@grpc/grpc-js"] },
  {
    program: "redis-server",
    name: "Redis, Redlock and BullMQ",
    current: "7.0",
    working: "6.2",
    clients: ["redlock", "bullmq"],
  },
  { program: "nats-server", name: "NATS", current: "2.15", working: "2.11", clients: ["@nats-io/jetstream"] },
] as const;

export type PeerProgram = (typeof PEERS)[number]["program"];

export interface Peers {
  /** The versions of the usable programs and of their client libraries. */
  readonly versions: Readonly<Record<string, string>>;
  /** The other peers, each with the reason. */
  readonly skipped: readonly string[];
}

/** Looks for the peers' programs on the PATH. */
export function findPeers(oldest: "current" | "working", versionOf = installedVersion): Peers {
  const versions: Record<string, string> = {};
  const skipped: string[] = [];
  for (const peer of PEERS) {
    const version = versionOf(peer.program);
    if (version === undefined) {
      skipped.push(`${peer.name}: there is no \`${peer.program}\` on the PATH`);
    } else if (Bun.semver.satisfies(version, `>=${peer[oldest]}`)) {
      versions[peer.program] = version;
      for (const client of peer.clients) versions[client] = manifest.devDependencies[client];
    } else {
      skipped.push(`${peer.name}: \`${peer.program}\` ${version} is older than ${peer[oldest]}`);
    }
  }
  return { versions, skipped };
}

function installedVersion(program: string): string | undefined {
  return /\d+\.\d+\.\d+/.exec(outputOf([program, "--version"]))?.[0];
}
