import { randomId } from "./clock.ts";

/**
 * Numbers a client's changes to queues, so that the cluster executes each once (rule Q1). The *floor* is the lowest
 * unfinished sequence. The cluster forgets the results below it, and refuses late copies of those requests.
 */
export class RequestIds {
  /** Drawn on first use, because workerd forbids random numbers at module scope. */
  private client: number | undefined;
  private readonly unfinished = new Set<number>();
  private next = 1;
  private floor = 1;
  /** The callers of `floorRaised`, in ascending order of the floor that they wait for. */
  private readonly watchers: { readonly floor: number; readonly resolve: () => void }[] = [];

  take(): number {
    this.unfinished.add(this.next);
    return this.next++;
  }

  print(sequence: number): string {
    return `${(this.client ??= randomId())}:${sequence}:${this.floor}`;
  }

  finish(sequence: number): void {
    this.unfinished.delete(sequence);
    while (this.floor < this.next && !this.unfinished.has(this.floor)) this.floor++;
    while ((this.watchers[0]?.floor ?? Infinity) <= this.floor) this.watchers.shift()?.resolve();
  }

  /** Resolves when the floor (the lowest unfinished sequence) has passed every sequence taken so far. */
  async floorRaised(): Promise<void> {
    if (this.floor < this.next) await new Promise<void>((resolve) => this.watchers.push({ floor: this.next, resolve }));
  }
}
