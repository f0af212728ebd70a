import { ApiError } from "../../../../api/errors.ts";
import type { Engine } from "../../../engine/engine.ts";
import { sleep } from "../base/promises.ts";
import type { ControlGroup } from "./control-group.ts";
import type { HostedGroups } from "./hosted-groups.ts";

/** What a node knows about one feature level of a group. */
export interface LevelSource {
  /** Whether local state proves the level. */
  isKnown(): boolean;
  /** Checks with a linearizable read. */
  confirm(): Promise<boolean>;
  /** Whether a node of an older release, or with `--hold-level`, keeps the group below the level. */
  isBlocked(): boolean;
}

const TIMEOUT_MS = 3_000;
const POLL_MS = 25;

/**
 * Holds requests until a group has reached a feature level (rule R7). A new group starts at a low level and raises it
 * within moments, so the gate waits for the rise instead of refusing a cluster's first requests.
 */
export class LevelGate {
  private waiting: Promise<void> | undefined;

  constructor(
    private readonly source: LevelSource,
    private readonly timeoutMs: number = TIMEOUT_MS,
  ) {}

  /** @returns undefined if the request may proceed at once. The promise rejects with `feature_level` or a read error */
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
      if (performance.now() >= untilMs) {
        const message =
          "This feature needs every node to report its version once: start or remove the missing nodes, and remove any --hold-level.";
        throw new ApiError("feature_level", { message });
      }
      await sleep(POLL_MS);
    }
  }
}

interface NodeGroups {
  readonly engine: Engine;
  readonly groups: HostedGroups;
  readonly group: ControlGroup;
}

/** A gate that opens once the control group has reached `level`, which proves that every node supports it (rule R7). */
export function clusterLevel({ engine, groups, group }: NodeGroups, level: number): LevelGate {
  const isKnown = (): boolean => groups.control.machine.featureLevel >= level;
  return new LevelGate({
    isKnown,
    confirm: () => group.readBarrier().then(isKnown),
    isBlocked: () => engine.features.hasNodeBelow(level),
  });
}
