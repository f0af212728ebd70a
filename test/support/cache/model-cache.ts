/** A model of the cache for real clients in virtual time. It delays requests, and loses keys and replies. */
import { errorCodes, type ErrorCode } from "../../../src/api/errors.ts";
import { versionOf } from "../../../src/core/cache/version.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import { connectionError, refusalError } from "../../../src/library/client/errors.ts";
import { type Cluster, connect, type RawJson, type Transport } from "../../../src/library/client/index.ts";
import { Timeline } from "../../simulation/client-locks/timeline.ts";

export interface ModelNetwork {
  readonly clock: Timeline;
  readonly cache: ModelCache;
  /** Draws the time that a message or a query takes. */
  readonly delayMs: () => number;
  readonly newClient: () => Cluster;
}

interface Request {
  readonly key: string;
  readonly data?: RawJson;
  readonly ttl?: number;
  readonly lease?: number;
  readonly if_version?: string;
  readonly fill_token?: string;
  readonly operations?: readonly (Request & { readonly op: string })[];
}

/** Rules C1 and C6 and nothing more: each operation is atomic, versions rise, and any key can vanish. */
class ModelCache {
  readonly lines = new Map<string, { data?: RawJson; token?: string; version: string; endMs: number }>();
  private writes = 0;

  constructor(private readonly clock: Timeline) {}

  /** @returns the reply, or an error code */
  run(name: string, { key, data, ttl, lease, if_version, fill_token, operations = [] }: Request): object | ErrorCode {
    if ((this.lines.get(key)?.endMs ?? Infinity) <= this.clock.nowMs) this.lines.delete(key);
    const line = this.lines.get(key);
    const found = line?.data && { status: "found", key, data: line.data, version: line.version };
    if (if_version !== undefined && if_version !== (found?.version ?? "none")) return "version_mismatch";
    if (fill_token !== undefined && fill_token !== line?.token) return "stale_token";
    switch (name) {
      case "cache.read":
        return found ?? "absent";
      case "cache.write":
      case "cache.completeFill":
        return { status: "data updated", version: this.write(key, { data }, ttl) };
      case "cache.delete":
      case "cache.cancelFill":
        return { status: this.lines.delete(key) && found ? "deleted" : "absent" };
      case "cache.extendFill":
        return { version: this.write(key, { token: fill_token }, lease) };
      case "cache.beginFill": {
        if (line !== undefined) return found ?? { status: "loading", fill_id: line.token };
        const token = `fill${this.writes}`;
        this.write(key, { token }, lease);
        return { status: "granted", fill_token: token };
      }
      case "cache.batch": {
        const results = operations.map((step) => this.run(step.op === "get" ? "cache.read" : "cache.write", step));
        return {
          results: results.map((code) => (typeof code === "string" ? { status: "failed", error: { code } } : code)),
        };
      }
      default:
        return {};
    }
  }

  private write(key: string, content: object, seconds = Infinity): string {
    const version = versionOf({ epoch: 1, number: 1 }, ++this.writes);
    this.lines.set(key, { ...content, version, endMs: this.clock.nowMs + seconds * 1000 });
    return version;
  }
}

export function modelNetwork(prng: Prng): ModelNetwork {
  const clock = new Timeline(prng);
  const cache = new ModelCache(clock);
  const lossRate = prng.pick([0, 0.005, 0.03]);
  const delayMs = (): number => prng.next() * (prng.chance(0.05) ? 200 : 4);
  const transport: Transport = async (url) => ({
    view: { cluster_id: "ours", node_id: "a", members: [], groups: [{ leader: "a", term: 1 }] },
    close() {},
    send({ name, input, resolve, reject }) {
      // A request that the client has given up still runs.
      clock.outside(delayMs(), () => {
        if (cache.lines.size > 0 && prng.chance(lossRate)) cache.lines.delete(prng.pick([...cache.lines.keys()]));
        const reply = cache.run(name, input as unknown as Request);
        clock.outside(delayMs(), () => {
          if (prng.chance(lossRate)) reject(connectionError(url, "the reply was lost", "unknown"));
          else if (typeof reply !== "string") resolve(reply);
          else reject(refusalError(url, errorCodes[reply].status, { code: reply, message: reply }));
        });
      });
      return () => {};
    },
  });
  return { clock, cache, delayMs, newClient: () => connect("a:1", { transport, clock, discover: false }) };
}
