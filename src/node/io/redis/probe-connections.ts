import { Redis } from "ioredis";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import type { ServerOptions } from "./address.ts";
import { withRemedy } from "./failures.ts";

/** A server's address, and in a Cluster its id. */
export interface ServerPlace extends HostPort {
  readonly nodeId?: string | undefined;
}

/** A primary with its replicas. */
export interface RedisShard {
  readonly primary: ServerPlace;
  readonly replicas: readonly ServerPlace[];
  /** Inclusive ranges. Absent if the primary holds all keys. */
  readonly slots?: readonly (readonly [first: number, last: number])[];
}

/** Why a server did not list the primaries and replicas, or what is wrong with its list. */
export interface ServerProblem {
  readonly text: string;
  /**
   * `passing`: the problem may end by itself. `refusal`: the settings are wrong, so waiting does not help. `conflict`:
   * servers contradict each other, or one belongs to another deployment.
   */
  readonly kind: "passing" | "refusal" | "conflict";
}

/** Finds the primaries of a Sentinel set or a Cluster, and passes each list of shards to a callback. */
export interface Locator {
  /** Polls the servers once, and returns the problems that it has found. Calls may overlap. */
  locate(): Promise<readonly ServerProblem[]>;
}

const TIMEOUT_MS = 2_000;

interface ProbeConnection {
  readonly redis: Redis;
  readonly ready: Promise<unknown>;
}

/** Connections for queries about servers. Each opens on demand, and closes at its first failure. */
export class ProbeConnections {
  private readonly open = new Map<string, ProbeConnection>();
  private isClosed = false;

  /** @param name shown in `CLIENT LIST` */
  constructor(private readonly name: string) {}

  /**
   * @param onOpen runs for a new connection
   * @throws if the server refuses, or does not answer in time
   */
  async query<T>(
    options: ServerOptions,
    query: (redis: Redis) => Promise<T>,
    onOpen?: (redis: Redis) => void,
  ): Promise<T> {
    if (this.isClosed) throw new Error("this node is shutting down");
    const key = formatHostPort(options);
    const known = this.open.get(key);
    const probe = known !== undefined && known.redis.status !== "end" ? known : this.connect(options, onOpen);
    this.open.set(key, probe);
    const silence = Promise.withResolvers<never>();
    const timer = setTimeout(() => silence.reject(new Error("it does not answer")), TIMEOUT_MS);
    try {
      return await Promise.race([probe.ready.then(() => query(probe.redis)), silence.promise]);
    } catch (error) {
      if (this.open.get(key) === probe) {
        this.open.delete(key);
        probe.redis.disconnect();
      }
      throw new Error(withRemedy(messageOf(error), options.tls !== undefined), { cause: error });
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.isClosed = true;
    for (const { redis } of this.open.values()) redis.disconnect();
  }

  private connect(options: ServerOptions, onOpen: ((redis: Redis) => void) | undefined): ProbeConnection {
    const redis = new Redis({
      ...options,
      connectionName: this.name,
      lazyConnect: true,
      disconnectTimeout: 200,
      enableReadyCheck: false,
      maintNotifications: "disabled",
      enableOfflineQueue: false,
      retryStrategy: () => null,
    });
    // Only the `error` event has the cause of a failure. `connect` merely rejects with "connection is closed".
    const failed = new Promise<never>((_resolve, reject) => redis.on("error", reject));
    return { redis, ready: Promise.race([failed, redis.connect().then(() => onOpen?.(redis))]) };
  }
}
