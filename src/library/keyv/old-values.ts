import type { CacheNamespace } from "../client/namespace.ts";
import { libraryLimits } from "../limits.ts";

/**
 * Deletes the old values that failed writes have left in a namespace. The application meant to replace them, so they
 * must not be served once the cache answers again.
 *
 * Unlike `Invalidations` in the Next.js handlers, it starts each delete at once, and gives up at the client's time
 * limit.
 */
export class OldValues {
  /** For each key that is being deleted, whether another write has failed since that delete began. */
  private readonly deleting = new Map<string, boolean>();
  private isClearing = false;
  /** A write has failed since the running `clear` began. */
  private mustClear = false;

  constructor(
    private readonly namespace: CacheNamespace<unknown>,
    private readonly onFailure: (error: unknown) => void,
  ) {}

  /** Whether the key may still have an old value. */
  has(key: string): boolean {
    return this.isClearing || this.deleting.has(key);
  }

  /**
   * Deletes the key, or clears the namespace if too many deletes are under way. In an outage every write fails, and a
   * delete for each of them would keep the process busy with retries.
   */
  drop(key: string): void {
    const { deleting } = this;
    if (deleting.has(key)) return void deleting.set(key, true);
    if (this.isClearing || deleting.size >= libraryLimits.maxDroppedKeyvValues) return void this.clear();
    void this.delete(key);
  }

  private async delete(key: string): Promise<void> {
    do {
      this.deleting.set(key, false);
      await this.namespace.delete(key).catch(this.onFailure);
    } while (this.deleting.get(key));
    this.deleting.delete(key);
  }

  private async clear(): Promise<void> {
    this.mustClear = true;
    if (this.isClearing) return;
    this.isClearing = true;
    while (this.mustClear) {
      this.mustClear = false;
      await this.namespace.clear().catch(this.onFailure);
    }
    this.isClearing = false;
  }
}
