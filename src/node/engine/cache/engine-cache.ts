import type { CancelSignal } from "../../../core/kernel/interrupt.ts";
import type { LineState as InnerState } from "../../../core/cache/line-table.ts";
import type { Copy, SeenLine } from "../../../core/cache/line.ts";
import { sizeOf } from "../../../core/cache/lines.ts";
import {
  type CacheMiss,
  type CacheBackend,
  type CachedValue,
  CacheError,
  type CacheHit,
  type CacheStatistics,
  lateChange,
  type LineState,
  type RemoveOptions,
  type ServedBy,
  type WriteOptions,
  type Written,
} from "./cache-backend.ts";
import type { CacheResult, CacheHost } from "./cache-host.ts";

export interface EngineCacheOptions {
  readonly maxEntries: number;
  readonly maxBytes: number;
  /** Whether `peek` may serve a line. By default it may serve any. */
  readonly mayServe?: (line: SeenLine) => boolean;
}

/**
 * Maps the protocol's states to the MESI states that clients see. A transient state is shown as the stable state that
 * it is leaving.
 */
const shown: Readonly<Record<InnerState, LineState>> = {
  M: "M",
  E: "E",
  S: "S",
  I: "I",
  IS: "I",
  IM: "I",
  SM: "S",
  EM: "E",
  SI: "S",
};

/** A hit on a local line. A packed value is unpacked lazily, because many clients only compare versions. */
class LocalHit implements CacheHit {
  constructor(
    private readonly line: SeenLine,
    private readonly host: CacheHost,
  ) {}

  get servedBy(): "local" {
    return "local";
  }

  get lineState(): LineState {
    return shown[this.line.state];
  }

  get value(): CachedValue {
    return this.line.copy.value;
  }

  get version(): string {
    return this.line.copy.version;
  }

  get expiresInMs(): number | undefined {
    const { expiresAtMs } = this.line;
    return expiresAtMs === Number.POSITIVE_INFINITY ? undefined : this.host.leftMs(expiresAtMs);
  }
}

/** Adapts the callbacks of {@link CacheHost} to {@link CacheBackend}, and counts hits and misses. */
export class EngineCache implements CacheBackend {
  private hits = 0;
  private misses = 0;

  constructor(
    private readonly host: CacheHost,
    private readonly options: EngineCacheOptions,
  ) {}

  peek(key: string): CacheHit | undefined {
    const line = this.host.peek(key);
    if (line === undefined || this.options.mayServe?.(line) === false) return undefined;
    this.hits++;
    return new LocalHit(line, this.host);
  }

  recall(key: string): object | undefined {
    const made = this.host.recall(key);
    if (made !== undefined) this.hits++;
    return made;
  }

  remember(key: string, made: object, bytes: number): void {
    this.host.remember(key, made, bytes);
  }

  async read(
    key: string,
    { signal }: { readonly signal?: CancelSignal | undefined } = {},
  ): Promise<CacheHit | CacheMiss> {
    const end = await this.request((done) => this.host.read(key, done), signal);
    if (end?.type === "hit") {
      if (end.by === "local") this.hits++;
      else this.misses++;
      return this.hitOf(end.copy, end.by, shown[end.state]);
    }
    this.misses++;
    if (end?.type === "absent") return end.isLost ? "lost" : "absent";
    if (end?.type === "unavailable") throw new CacheError("store_unavailable");
    return "unreachable";
  }

  write(key: string, value: CachedValue, options: WriteOptions = {}): Written | Promise<Written> {
    if (sizeOf(key, value) > this.options.maxBytes) {
      return Promise.reject(new CacheError("limit", undefined, "the value is larger than the cache"));
    }
    const end = this.change(key, value, options);
    // A write to a value that this node owns completes synchronously, and a promise would cost more than the write.
    if (end instanceof Promise || end.type !== "written") return written(end);
    return { version: end.version, lineState: "M" };
  }

  async remove(key: string, options: RemoveOptions = {}): Promise<boolean> {
    const end = await settled(this.change(key, undefined, options));
    return end.type === "removed" && end.existed;
  }

  invalidate(key: string): Promise<boolean> {
    return Promise.resolve(this.host.invalidate(key));
  }

  statistics(): CacheStatistics {
    const { host, hits, misses } = this;
    const { lines, counts, epoch } = host.node;
    const states: Record<LineState, number> = { M: 0, E: 0, S: 0, I: 0 };
    for (const state of Object.keys(shown) as InnerState[]) states[shown[state]] += lines.states[state];
    const { entries, bytes } = lines;
    const { maxEntries, maxBytes } = lines.bounds;
    return {
      hits,
      misses,
      ...counts,
      staleMessages: host.staleMessages,
      entries,
      bytes,
      maxEntries,
      maxBytes,
      states,
      hasLease: host.hasLease,
      epoch,
      latenciesMs: host.latenciesMs,
    };
  }

  lines(limit: number): readonly { readonly key: string; readonly state: LineState }[] {
    const found: { key: string; state: LineState }[] = [];
    for (const { key, state } of this.host.node.lines.recent()) {
      if (found.length >= limit) break;
      found.push({ key, state: shown[state] });
    }
    return found;
  }

  private hitOf({ value, version, expiresAtMs }: Copy, servedBy: ServedBy, lineState: LineState): CacheHit {
    const expiresInMs = expiresAtMs === Number.POSITIVE_INFINITY ? undefined : this.host.leftMs(expiresAtMs);
    return { value, version, servedBy, lineState, expiresInMs };
  }

  private change(key: string, value: CachedValue | undefined, { condition, ttlMs, sender }: WriteOptions): Ended {
    return this.request((done) => this.host.change(key, { value, condition, ttlMs }, done, sender), undefined);
  }

  /** Returns synchronously if `work` completes at once. Resolves to undefined if the signal aborts first. */
  private request(work: (done: (end: CacheResult) => void) => number, signal: CancelSignal | undefined): Ended {
    let end: CacheResult | undefined;
    let later: ((end: CacheResult | undefined) => void) | undefined;
    const id = work((result) => {
      if (later === undefined) end = result;
      else later(result);
    });
    if (end !== undefined) return end;
    return new Promise((resolve) => {
      const abort = (): void => {
        this.host.cancel(id);
        resolve(undefined);
      };
      later = (result) => {
        signal?.removeEventListener("abort", abort);
        resolve(result);
      };
      if (signal?.aborted === true) abort();
      else signal?.addEventListener("abort", abort, { once: true });
    });
  }
}

type Ended = CacheResult | Promise<CacheResult | undefined>;

async function written(ended: Ended): Promise<Written> {
  const end = await settled(ended);
  if (end.type !== "written") throw new CacheError("outcome_unknown");
  return { version: end.version, lineState: "M" };
}

/** @throws {CacheError} if the change failed or its outcome is unknown */
async function settled(ended: Ended): Promise<CacheResult> {
  const end = await ended;
  if (end?.type === "mismatch") throw new CacheError("version_mismatch", end.version);
  if (end?.type === "unavailable") throw new CacheError(end.isDefinite ? "store_unavailable" : "outcome_unknown");
  if (end?.type === "unreachable" && end.isLate === true) throw lateChange();
  if (end === undefined || end.type === "unreachable") {
    throw new CacheError(end?.isDefinite === true ? "unreachable" : "outcome_unknown");
  }
  return end;
}
