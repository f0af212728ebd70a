import { CacheHost } from "../../engine/cache/cache-host.ts";
import { EngineCache } from "../../engine/cache/engine-cache.ts";
import type { Engine } from "../../engine/engine.ts";
import type { GroupHost } from "../../engine/consensus/group-host.ts";
import { OriginCache } from "../../engine/cache/origin-cache.ts";
import { systemClock } from "../../io/clocks.ts";
import { systemRandom } from "../../io/crypto/random.ts";
import { CLIENT_LEVEL, CORRECTIONS_LEVEL } from "../../kernel/feature-level.ts";
import type { ControlMachine } from "../../control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../control/types.ts";
import type { CacheConfiguration } from "../configuration.ts";
import { cacheBacking } from "./backing.ts";
import { CacheApi } from "./cache-api.ts";
import type { OpenStore } from "./open-store.ts";

/** How long a stopping node waits for its write-backs. */
const LEAVE_MS = 1_000;
const POLL_MS = 5;

/** Connects a node's cache to its engine, its backend and the API. */
export class NodeCache {
  readonly api: CacheApi;
  readonly host: CacheHost;

  constructor(
    engine: Engine,
    group: GroupHost<ControlCommand, ControlResult>,
    machine: ControlMachine,
    { maxEntries, maxBytes }: CacheConfiguration,
    opened: OpenStore | undefined,
    onExcluded: (values: number) => void,
  ) {
    const bounds = { maxEntries, maxBytes };
    const knowsReplies = (): boolean => machine.featureLevel >= CORRECTIONS_LEVEL;
    const backing = opened && cacheBacking(opened.store, knowsReplies);
    const ports = {
      clock: systemClock,
      random: systemRandom,
      group,
      roster: () => machine.roster.current,
      backing,
      onExcluded,
    };
    this.host = new CacheHost({ bounds, ...ports }, engine);
    machine.roster.onChange = (roster) => this.host.rosterChanged(roster);
    engine.addCache(this.host);
    const nowMs = (): number => systemClock.monotonicMs();
    const cache =
      opened?.store.servedBy === "origin"
        ? new OriginCache(this.host, { ...bounds, origin: opened.store, nowMs })
        : new EngineCache(this.host, bounds);
    this.api = new CacheApi(cache, opened?.durability, {
      isReadOnly: cache instanceof OriginCache,
      mayFill: () => machine.featureLevel >= CLIENT_LEVEL,
    });
  }

  /** Writes lines back and leaves the roster, so that other nodes need not wait for this node's lease to expire. */
  async leave(): Promise<void> {
    this.host.leave();
    const deadlineMs = performance.now() + LEAVE_MS;
    while (!this.host.hasLeft && performance.now() < deadlineMs) await Bun.sleep(POLL_MS);
  }
}
