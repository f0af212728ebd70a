import { type KeptPages, type PageFile, type PagePlace, pageSum } from "../kernel/snapshot-pages.ts";

/** Storage for pages, whose contents are part of the replicated state. */
export interface PageStore extends PageFile {
  put(id: number, content: Uint8Array): void;
  get(id: number): Uint8Array;
  /** Where the page is stored. The location is valid until the page is deleted, or the store shrinks or is closed. */
  placeOf(id: number): PagePlace;
  delete(id: number): void;
  /** Discards all pages. */
  close(): void;
}

/** Keeps pages in memory, for tests, the simulator and small backlogs. */
export class MemoryPages implements PageStore {
  private readonly pages = new Map<number, Uint8Array>();

  put(id: number, content: Uint8Array): void {
    this.pages.set(id, content);
  }

  get(id: number): Uint8Array {
    const content = this.pages.get(id);
    if (content === undefined) throw new Error(`page ${id} does not exist`);
    return content;
  }

  placeOf(id: number): PagePlace {
    const source = this.get(id);
    return { id, ...pageSum(source), source };
  }

  delete(id: number): void {
    this.pages.delete(id);
  }

  close(): void {
    this.pages.clear();
  }
}

/** Reads restored pages directly from the stored snapshot, and writes new pages to another store. */
export class PagesOverSnapshot implements PageStore {
  constructor(
    private readonly kept: KeptPages,
    private readonly own: PageStore,
  ) {}

  get writtenBytes(): number | undefined {
    return this.own.writtenBytes;
  }

  get usedBytes(): number | undefined {
    return this.own.usedBytes;
  }

  shrink(): boolean {
    return this.own.shrink?.() ?? false;
  }

  put(id: number, content: Uint8Array): void {
    this.own.put(id, content);
  }

  get(id: number): Uint8Array {
    return this.kept.has(id) ? this.kept.get(id) : this.own.get(id);
  }

  placeOf(id: number): PagePlace {
    return this.kept.has(id) ? this.kept.placeOf(id) : this.own.placeOf(id);
  }

  delete(id: number): void {
    if (this.kept.has(id)) this.kept.delete(id);
    else this.own.delete(id);
  }

  close(): void {
    this.kept.close();
    this.own.close();
  }
}
