import type { Scheduler } from "../scheduler.ts";

const CAPACITY = 4_000;

export interface TraceLine {
  readonly atMs: number;
  readonly node: number;
  readonly what: string;
  readonly detail: unknown;
}

/** A ring buffer of recent events. Lines are formatted only when printed. */
export class Trace {
  private readonly lines: (TraceLine | undefined)[] = Array.from({ length: CAPACITY });
  private next = 0;

  constructor(private readonly scheduler: Scheduler) {}

  /** @param node 0 for events outside any node */
  add(node: number, what: string, detail?: unknown): void {
    this.lines[this.next % CAPACITY] = { atMs: this.scheduler.nowMs, node, what, detail };
    this.next++;
  }

  /** Oldest first. */
  all(): TraceLine[] {
    const found: TraceLine[] = [];
    for (let i = Math.max(0, this.next - CAPACITY); i < this.next; i++) {
      const line = this.lines[i % CAPACITY];
      if (line !== undefined) found.push(line);
    }
    return found;
  }
}

export function lineText({ atMs, node, what, detail }: TraceLine): string {
  const source = node === 0 ? "      " : `node${node} `;
  const rest = detail === undefined ? "" : ` ${JSON.stringify(detail, shorten)}`;
  return `${atMs.toFixed(3).padStart(10)} ${source}${what}${rest}`;
}

function shorten(key: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (key === "entries" && Array.isArray(value)) {
    return value.map(
      (entry: { index?: number; term?: number; kind?: string }) => `${entry.term}/${entry.index} ${entry.kind}`,
    );
  }
  return value;
}
