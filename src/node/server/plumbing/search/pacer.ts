import { throwIfRefused } from "../../../../api/errors.ts";
import { checkFeature } from "../../../admission.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { nodeLimits } from "../../../limits.ts";

/** On a busy node, the pause after a step of a search is this many times as long as the step. */
const MAX_PAUSE_FACTOR = 15;
/**
 * The pause may last this long for each log entry that the node has applied since the previous step. An idle node
 * therefore does not pause, and one that applies 200 entries a second counts as fully busy.
 */
const PAUSE_PER_ENTRY_MS = 5;
/**
 * Caps the pause. A step may have taken long only because it waited for another node, which is no load on this node.
 */
const MAX_PAUSE_MS = 200;

/** Runs the steps of all searches on a node one at a time, with pauses that grow with the node's other work. */
export class SearchPacer {
  /** Resolves when the next step may begin. */
  private turn: Promise<void> = Promise.resolve();
  private searches = 0;
  private entriesBefore = 0;

  /** @param appliedEntries counts the log entries that the node has applied */
  constructor(
    private readonly clock: NodeClock,
    private readonly appliedEntries: () => number,
  ) {}

  /**
   * Runs the steps of one request: at least one, and no further one after `maxSearchMs`.
   *
   * @param step returns whether the request wants another step
   * @param isRemote whether another node does the work, whose load this one cannot see
   * @throws {ApiError} `limit`, or what a step throws
   */
  async run(step: () => Promise<boolean>, isRemote: boolean): Promise<void> {
    throwIfRefused(checkFeature("maxSearches", this.searches));
    this.searches++;
    try {
      const untilMs = this.clock.monotonicMs() + nodeLimits.maxSearchMs;
      for (let wantsMore = true; wantsMore;) {
        wantsMore = (await this.inTurn(step, isRemote)) && this.clock.monotonicMs() < untilMs;
      }
    } finally {
      this.searches--;
    }
  }

  private inTurn(step: () => Promise<boolean>, isRemote: boolean): Promise<boolean> {
    let startMs = 0;
    const outcome = this.turn.then(() => {
      startMs = this.clock.monotonicMs();
      return step();
    });
    const pause = (): Promise<void> => this.pause(this.clock.monotonicMs() - startMs, isRemote);
    this.turn = outcome.then(pause, pause);
    return outcome;
  }

  private pause(stepMs: number, isRemote: boolean): Promise<void> {
    const entries = this.appliedEntries();
    const earnedMs = isRemote ? Infinity : (entries - this.entriesBefore) * PAUSE_PER_ENTRY_MS;
    this.entriesBefore = entries;
    const pauseMs = Math.floor(Math.min(earnedMs, stepMs * MAX_PAUSE_FACTOR, MAX_PAUSE_MS));
    return new Promise((resolve) => (pauseMs > 0 ? this.clock.after(pauseMs, resolve) : this.clock.defer(resolve)));
  }
}
