import { check } from "./violation.ts";

/** What clients had seen of a key when a request was sent. */
export interface CacheFloor {
  readonly key: string;
  /** The newest version that clients had seen. No answer may show an older one. */
  readonly version: string;
  /** A version that cannot have been lost, if there is one. */
  readonly safe: string | undefined;
}

interface History {
  newest: string;
  /** The version of the last acknowledged write. Cleared by any later event that could have lost the value. */
  safe: string | undefined;
  readonly changes: string[];
  /** Successful compare-and-set writes. */
  readonly swaps: { readonly expected: string; readonly version: string }[];
  /** The number of writes in flight. A write that fails may lose the key's value. */
  open: number;
}

/**
 * Appending this suffix to a version gives a string that sorts between that version and the next one. This works
 * because no version is a prefix of another.
 */
const AFTER = "~";

/**
 * Checks that each cache key is a linearizable register (rule H1). Versions give the write order, so checking each
 * answer against earlier ones is enough and no search is needed. A miss is allowed whenever an event can explain it.
 */
export class CacheJudge {
  private readonly histories = new Map<string, History>();
  private readonly values = new Map<string, string>();
  hits = 0;
  nearHits = 0;
  misses = 0;
  changes = 0;

  /** @param isRoomy the cache holds all keys, so lack of space cannot explain a miss */
  constructor(private readonly isRoomy: boolean) {}

  /** Call when a request is sent. */
  floor(key: string): CacheFloor {
    const { newest: version, safe, open } = this.historyOf(key);
    return { key, version, safe: open === 0 ? safe : undefined };
  }

  begins(key: string): void {
    const history = this.historyOf(key);
    history.open++;
    history.safe = undefined;
  }

  /** Call when a write has been answered or has failed. */
  ends(key: string): void {
    this.historyOf(key).open--;
  }

  /** Call after an event that may lose cached values, such as an eviction or a node leaving the cache. */
  disturbed(): void {
    for (const history of this.histories.values()) history.safe = undefined;
  }

  hit({ key, version: floor }: CacheFloor, version: string, value: string): void {
    this.hits++;
    check(version >= floor, "C1 no read returns a stale value", () => `${key} ${version} after ${floor}`);
    this.hasValue(key, version, value);
    this.seen(key, version);
  }

  /** Checks a read that a client answers from its own in-process copy (its near cache) at this moment. */
  nearHit(key: string, version: string, value: string): void {
    this.nearHits++;
    this.hit(this.floor(key), version, value);
  }

  missed({ key, safe }: CacheFloor): void {
    this.misses++;
    const isSafe = this.isRoomy && safe !== undefined && this.historyOf(key).safe === safe;
    check(!isSafe, "C4 no value is lost without a reason", () => `${key} ${safe}`);
  }

  /** Checks an acknowledged write. @param value undefined for a delete */
  changed({ key, version: floor }: CacheFloor, version: string, value: string | undefined, expected?: string): void {
    this.changes++;
    const history = this.historyOf(key);
    check(version > floor, "C6 versions rise", () => `${key} ${version} after ${floor}`);
    check(!history.changes.includes(version), "C6 no version is used twice", () => `${key} ${version}`);
    const between = history.swaps.find((swap) => swap.expected < version && version < swap.version);
    check(
      between === undefined,
      "C6 a version is replaced once",
      () => `${key}: ${version} in ${JSON.stringify(between)}`,
    );
    if (expected !== undefined) {
      const other = history.changes.find((change) => expected < change && change < version);
      check(
        other === undefined,
        "C6 a version is replaced once",
        () => `${key}: ${expected} by ${other} and ${version}`,
      );
      history.swaps.push({ expected, version });
    }
    history.changes.push(version);
    if (value !== undefined) this.hasValue(key, version, value);
    this.seen(key, version);
    history.safe = value !== undefined && history.open === 1 ? version : undefined;
  }

  /** Records a delete whose version is unknown. Earlier versions must not be returned again. */
  removed({ key, version }: CacheFloor): void {
    this.changes++;
    if (version !== "") this.seen(key, version + AFTER);
  }

  /** Checks a failed conditional write, which reported the current `version`. */
  refused({ key, version: floor }: CacheFloor, version: string | undefined): void {
    if (version === undefined) return;
    check(version >= floor, "C1 no refusal shows a stale version", () => `${key} ${version} after ${floor}`);
    this.seen(key, version);
  }

  newest(key: string): string {
    return this.historyOf(key).newest;
  }

  private hasValue(key: string, version: string, value: string): void {
    const known = this.values.get(`${key} ${version}`) ?? value;
    check(known === value, "C6 a version has one value", () => `${key} ${version}: ${known}, ${value}`);
    this.values.set(`${key} ${version}`, value);
  }

  /** Once a client has seen a version, later requests must not see an older one. */
  private seen(key: string, version: string): void {
    const history = this.historyOf(key);
    if (version > history.newest) history.newest = version;
  }

  private historyOf(key: string): History {
    let history = this.histories.get(key);
    if (history === undefined) {
      history = { newest: "", safe: undefined, changes: [], swaps: [], open: 0 };
      this.histories.set(key, history);
    }
    return history;
  }
}
