import { ApiError } from "../../../../api/errors.ts";
import { sleep } from "../base/promises.ts";

/** What a node knows about one feature level of a group. */
export interface LevelSource {
  /** Whether local state proves the level. */
  isKnown(): boolean;
  /** Checks with a linearizable read. */
  confirm(): Promise<boolean>;
  /** Whether a node of an older release, or with `--hold-level`, keeps the group below the level. */
  isBlocked(): boolean;
  /** The error for a group that has not risen in time. */
  overdueError(): ApiError;
}

const TIMEOUT_MS = 3_000;
const POLL_MS = 25;

/**
 * Holds requests until a group has reached a feature level (rule R7). A new group raises its level within moments, so
 * the gate waits for the rise instead of refusing a cluster's first requests.
 */
export class LevelGate {
  private waiting: Promise<void> | undefined;

  constructor(
    private readonly source: LevelSource,
    private readonly timeoutMs: number = TIMEOUT_MS,
  ) {}

  /** @returns undefined if the request may proceed at once. The promise rejects with a refusal or a read error */
  pass(): Promise<void> | undefined {
    // Later requests join a wait in progress, so that they do not overtake earlier ones.
    if (this.waiting === undefined && !this.source.isKnown()) {
      this.waiting = this.poll().finally(() => (this.waiting = undefined));
    }
    return this.waiting;
  }

  private async poll(): Promise<void> {
    // The first read may wait for an election, which must not use up the timeout.
    let untilMs: number | undefined;
    while (!(await this.source.confirm())) {
      if (this.source.isBlocked()) throw new ApiError("feature_level");
      untilMs ??= performance.now() + this.timeoutMs;
      if (performance.now() >= untilMs) throw this.source.overdueError();
      await sleep(POLL_MS);
    }
  }
}
