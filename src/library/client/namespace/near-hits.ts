import type { TrackedValue, Moment, NearCopy } from "../../../core/cache/near-copies.ts";
import { kindOfKey } from "../../../core/kernel/namespace-keys.ts";
import { momentOf } from "../cache/trackers.ts";
import type { Caller } from "../caller.ts";
import type { NearCache } from "../near-cache.ts";
import { parseEntry, valueText } from "./entries.ts";
import type { NamespaceKeys } from "./keys.ts";
import { counts, toStanding } from "./stamps.ts";

/** An entry that was found to be current. It stays current as long as the near cache serves the same copies. */
interface CheckedEntry {
  readonly tags: readonly string[];
  /** The JSON of the entry's value. */
  readonly text: string;
  /** The near cache's copies of the entry, of the namespace's generation key and of the keys of the entry's tags. */
  readonly copies: readonly [NearCopy, ...NearCopy[]];
  readonly counted: NearCopy | undefined;
}

/** Serves an entry at once if the near cache has all that it depends on. Otherwise the caller does an ordinary read. */
export class NearHits {
  /**
   * Keyed by the tracked value, not by its `NearCopy`, which outlives an invalidation and would keep the text in
   * memory.
   */
  private readonly checkedEntries = new WeakMap<TrackedValue, CheckedEntry>();

  constructor(
    private readonly caller: Caller,
    readonly near: NearCache,
  ) {}

  /** @param tags the tags that the entry must have */
  find(namespace: NamespaceKeys, key: string, tags: readonly string[]): Promise<unknown> | undefined {
    const { near, caller } = this;
    const now = momentOf(caller.clock);
    const entry = near.peek(key, now);
    const tracked = entry?.value;
    if (entry === undefined || tracked === undefined) return undefined;
    const checked = this.checkedEntries.get(tracked) ?? this.check(namespace, entry, tracked, now);
    if (checked === undefined || !tags.every((tag) => checked.tags.includes(tag))) return undefined;
    const hit = near.serve(checked.copies, now, checked, checked.counted);
    if (hit === undefined) this.checkedEntries.delete(tracked);
    return hit;
  }

  private check(
    namespace: NamespaceKeys,
    copy: NearCopy,
    tracked: TrackedValue,
    now: Moment,
  ): CheckedEntry | undefined {
    const entry = parseEntry(tracked.text);
    const text = entry && valueText(entry, tracked.text);
    const stamps = entry && namespace.unhashedStamps(entry.tags);
    if (entry === undefined || text === undefined || stamps === undefined) return undefined;
    const others = [namespace.generation, ...stamps].map((key) => this.near.peek(key, now));
    const [generation, ...values] = others.map((other) => other?.value);
    if (!counts(entry, toStanding(generation, values))) return undefined;
    const counted = kindOfKey(copy.key) === "entry" ? copy : undefined;
    const checked: CheckedEntry = {
      tags: entry.tags,
      text,
      counted,
      copies: [copy, ...others.filter((other) => other !== undefined)],
    };
    this.checkedEntries.set(tracked, checked);
    return checked;
  }
}
