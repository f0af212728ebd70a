import { libraryLimits } from "../limits.ts";
import { pack, unpack } from "./packing.ts";
import { type Hit, type NewEntry, nowMs, type Store } from "./store.ts";

/**
 * The cache of `next build` and `next dev`, in the memory of one process. Neither needs a cluster, and neither may
 * share entries with the servers, or with an earlier run of other code.
 */
export class LocalStore implements Store {
  private readonly entries = new Map<string, string>();
  private length = 0;
  private clearedAtMs = 0;

  async read(key: string): Promise<Hit | undefined> {
    const text = this.entries.get(key);
    return text === undefined ? undefined : { value: unpack(text), isStale: false, mark: "", tags: [] };
  }

  write(key: string, entry: NewEntry): void {
    if (entry.sinceMs < this.clearedAtMs) return;
    const text = pack(entry.value);
    this.remove(key);
    this.entries.set(key, text);
    this.length += text.length;
    for (const oldest of this.entries.keys()) {
      if (this.length <= libraryLimits.maxNextEntryBytes) break;
      this.remove(oldest);
    }
  }

  /** Drops all entries, whatever the tags. */
  async invalidate(): Promise<void> {
    this.entries.clear();
    this.length = 0;
    this.clearedAtMs = nowMs();
  }

  async isFresh(beganMs: number): Promise<boolean> {
    return beganMs >= this.clearedAtMs;
  }

  private remove(key: string): void {
    this.length -= this.entries.get(key)?.length ?? 0;
    this.entries.delete(key);
  }
}
