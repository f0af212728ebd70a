import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { MufakatSystem } from "../clusters/mufakat-system.ts";
import { EtcdSystem, type EtcdTimes } from "../peers/etcd-system.ts";
import type { Persistence } from "../peers/redis-lock.ts";
import type { QueueContender } from "../queue/contender.ts";
import { natsContender } from "../queue/nats.ts";
import { RedisServer } from "../queue/redis-server.ts";
import { ourVersion, versionOf } from "./versions.ts";
import manifest from "../../../package.json" with { type: "json" };

export const OUR_TIMES: EtcdTimes = { heartbeatMs: 50, electionMs: 300 };

/** Figures need the `current` version, since an old peer would flatter mufakat. A smoke test needs a `working` one. */
const PEERS = [
  { program: "etcd", name: "etcd", current: "3.7", working: "3.4", clients: ["@grpc/grpc-js"] },
  {
    program: "redis-server",
    name: "Redlock and BullMQ",
    current: "7.0",
    working: "6.2",
    clients: ["redlock", "bullmq"],
  },
  { program: "nats-server", name: "NATS", current: "2.15", working: "2.11", clients: ["@nats-io/jetstream"] },
] as const;

function installedVersion(program: string): string | undefined {
  return Bun.which(program) === null ? undefined : versionOf([program, "--version"], /(\d+\.\d+\.\d+)/);
}

/** The systems to compare: mufakat, and each peer with a recent enough executable on the PATH. */
export class Contenders {
  readonly skipped: string[] = [];
  private readonly found: Record<string, string> = {};

  /** @param disk the prefix of every server's command: see `slowDisk` */
  constructor(
    readonly program: Program,
    readonly disk: readonly string[],
    oldest: "current" | "working",
    installed: (program: string) => string | undefined = installedVersion,
  ) {
    for (const peer of PEERS) {
      const version = installed(peer.program);
      if (version === undefined) {
        this.skipped.push(`${peer.name}: there is no \`${peer.program}\` on the PATH`);
      } else if (Bun.semver.satisfies(version, `>=${peer[oldest]}`)) {
        this.found[peer.program] = version;
        for (const client of peer.clients) this.found[client] = manifest.devDependencies[client];
      } else {
        this.skipped.push(`${peer.name}: \`${peer.program}\` ${version} is older than ${peer[oldest]}`);
      }
    }
  }

  mufakat(): MufakatSystem {
    return new MufakatSystem([...this.disk, ...this.program]);
  }

  /** @param times defaults to etcd's own: 100 ms heartbeats and a 1,000 ms election timeout */
  etcd(times?: EtcdTimes): EtcdSystem | undefined {
    return "etcd" in this.found ? new EtcdSystem("etcd", [...this.disk, "etcd"], times) : undefined;
  }

  async redis(persistence: Persistence): Promise<RedisServer | undefined> {
    return "redis-server" in this.found ? RedisServer.start(persistence, this.disk) : undefined;
  }

  async nats(syncsAlways: boolean): Promise<QueueContender | undefined> {
    return "nats-server" in this.found ? natsContender([...this.disk, "nats-server"], syncsAlways) : undefined;
  }

  versions(): Record<string, string> {
    return { mufakat: ourVersion(this.program), bun: Bun.version, ...this.found };
  }
}
