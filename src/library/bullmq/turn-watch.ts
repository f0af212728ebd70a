/** While processors block the event loop, a job's result waits about this long at most before it is sent. */
const LONG_MS = 40;
/** A command normally leaves the process after this many turns of the event loop. */
const TURNS = 3;

/**
 * Detects processors that block the event loop. Results are sent in batches when the loop turns, so a run of
 * synchronous jobs would hold back the results of earlier jobs. After a crash, all those jobs would run again.
 */
export class TurnWatch {
  private turnsLeft = 0;
  private sinceMs = 0;

  constructor(private readonly defer: (run: () => void) => void) {}

  /** Call it before a job starts. */
  start(): void {
    if (this.turnsLeft > 0) return;
    this.turnsLeft = TURNS;
    this.sinceMs = performance.now();
    this.defer(this.countTurn);
  }

  /**
   * Whether the waiting results should be sent at once. Call it when a job ends. It is true at most once per
   * {@link LONG_MS}, so many short jobs still share their requests.
   */
  isOverdue(): boolean {
    this.start();
    const nowMs = performance.now();
    if (nowMs - this.sinceMs < LONG_MS) return false;
    this.sinceMs = nowMs;
    return true;
  }

  private readonly countTurn = (): void => {
    if (--this.turnsLeft > 0) this.defer(this.countTurn);
  };
}
