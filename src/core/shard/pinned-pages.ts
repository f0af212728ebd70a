import type { PagePlace } from "../kernel/snapshot-pages.ts";
import type { PageStore } from "./page-store.ts";

interface Pin {
  /** The pin keeps the pages up to this id. */
  readonly lastId: number;
  /** The pages whose deletion waits for this pin: deleted while it was the newest, or inherited from a newer pin. */
  readonly deleted: number[];
}

/** Postpones the deletion of pages that a snapshot in progress may still read, possibly on another thread. */
export class PinnedPages implements PageStore {
  /** Oldest first. */
  private readonly pins: Pin[] = [];
  private isClosed = false;

  constructor(private readonly pages: PageStore) {}

  /** Keeps all pages with ids up to `lastId` from being deleted. @returns a function to call once to release the pin */
  pin(lastId: number): () => void {
    const pin: Pin = { lastId, deleted: [] };
    this.pins.push(pin);
    return () => {
      const at = this.pins.indexOf(pin);
      this.pins.splice(at, 1);
      for (const id of pin.deleted) this.deleteUnless(this.pins[at - 1], id);
      if (this.isClosed) this.close();
    };
  }

  get writtenBytes(): number | undefined {
    return this.pages.writtenBytes;
  }

  get usedBytes(): number | undefined {
    return this.pages.usedBytes;
  }

  /**
   * A snapshot in progress reads pages by their location in the store, so the store must not move any page while a pin
   * exists.
   */
  shrink(): boolean {
    return this.pins.length === 0 && this.pages.shrink?.() === true;
  }

  put(id: number, content: Uint8Array): void {
    this.pages.put(id, content);
  }

  get(id: number): Uint8Array {
    return this.pages.get(id);
  }

  placeOf(id: number): PagePlace {
    return this.pages.placeOf(id);
  }

  delete(id: number): void {
    this.deleteUnless(this.pins.at(-1), id);
  }

  close(): void {
    this.isClosed = true;
    if (this.pins.length === 0) this.pages.close();
  }

  private deleteUnless(pin: Pin | undefined, id: number): void {
    if (pin !== undefined && id <= pin.lastId) pin.deleted.push(id);
    else this.pages.delete(id);
  }
}
