import type { RedisArgument } from "../../../../io/redis/connection.ts";
import { within } from "../../../plumbing/base/promises.ts";

/** Flags for the work that a script left unfinished (lua/queue.lua). */
export const left = { nothing: 0, due: 1, places: 2 } as const;

export interface Answer {
  readonly reply: unknown;
  /** The work that the script left unfinished, as flags of {@link left}. */
  readonly left: number;
}

type RunQuery = (name: "advance" | "arrange", queue: string, inputs: readonly RedisArgument[]) => Promise<Answer>;

/** How long a request waits for the work that a script left unfinished. That work then continues in the background. */
const MAX_WAIT_MS = 2_000;
/** The minimum time between two rebuilds of a queue's `places` index, each of which reads the whole queue. */
const BETWEEN_ARRANGEMENTS_MS = 10_000;
const MAX_KNOWN = 10_000;

/**
 * Finishes work that scripts split into pages to avoid blocking Redis: processing many due messages, and rebuilding the
 * index of grouped and delayed messages (lua/arrange.lua).
 */
export class Upkeep {
  private readonly advancing = new Map<string, Promise<void>>();
  private readonly arranging = new Map<string, Promise<void>>();
  /** When each queue's index of grouped and delayed messages was last rebuilt. */
  private readonly arrangedAtMs = new Map<string, number>();

  constructor(
    private readonly call: RunQuery,
    /** Returns a cluster-wide unique id for a rebuild. */
    private readonly nextMark: () => string,
  ) {}

  /**
   * Runs the work that a script left unfinished, and waits up to `MAX_WAIT_MS` for it. Never rejects: the next call
   * reports failed work again.
   */
  async finish(queue: string, work: number): Promise<void> {
    const parts: Promise<void>[] = [];
    if ((work & left.due) !== 0) parts.push(shared(this.advancing, queue, () => this.advance(queue)));
    if ((work & left.places) !== 0 && this.mayArrange(queue)) parts.push(this.arrange(queue));
    if (parts.length === 0) return;
    await within(MAX_WAIT_MS, Promise.all(parts));
  }

  /** Rebuilds `places`, the index of the queue's grouped and delayed messages. Never rejects. */
  arrange(queue: string): Promise<void> {
    return shared(this.arranging, queue, async () => {
      const mark = this.nextMark();
      // The cursor is binary. As a string it would go back to Redis in UTF-8, and the rebuild would skip messages.
      let [part, from]: readonly [Buffer | "", Buffer | ""] = ["", ""];
      do {
        const { reply } = await this.call("arrange", queue, [mark, part, from]);
        [part, from] = reply as readonly [Buffer, Buffer];
      } while (part.length > 0);
      if (this.arrangedAtMs.size >= MAX_KNOWN) this.arrangedAtMs.clear();
      this.arrangedAtMs.set(queue, performance.now());
    });
  }

  private async advance(queue: string): Promise<void> {
    while (((await this.call("advance", queue, [])).left & left.due) !== 0);
  }

  private mayArrange(queue: string): boolean {
    const atMs = this.arrangedAtMs.get(queue);
    return atMs === undefined || performance.now() - atMs > BETWEEN_ARRANGEMENTS_MS;
  }
}

/** Runs at most one `work` per queue. Concurrent callers share its promise. */
function shared(running: Map<string, Promise<void>>, queue: string, work: () => Promise<void>): Promise<void> {
  const known = running.get(queue);
  if (known !== undefined) return known;
  const made = work()
    .catch(() => {})
    .finally(() => running.delete(queue));
  running.set(queue, made);
  return made;
}
