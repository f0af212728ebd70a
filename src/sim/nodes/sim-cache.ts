import { CacheHost, type TrackingMark } from "../../node/engine/cache/cache-host.ts";
import type { Engine } from "../../node/engine/engine.ts";
import type { GroupHost } from "../../node/engine/consensus/group-host.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import { DISK_CORRUPTION, type Profile } from "../profile.ts";
import type { SimClock } from "../fakes/sim-clock.ts";
import type { World } from "../world.ts";

/** The simulated cache lease is short, so that a run spans many leases. */
export const SIM_LEASE_MS = 250;

/** Faults that empty a node's cache. */
const emptying = [
  "crash",
  "rackPower",
  "diskError",
  "join",
  "leave",
  "replace",
  DISK_CORRUPTION,
  "duel",
  "misread",
] as const;

/** Speeds up the clients. In most runs, also makes the faults that empty a cache rarer, so that caches can fill. */
export function profileWithCache(profile: Profile, random: Prng): Profile {
  const thinkMs = Math.min(profile.thinkMs, 20);
  if (random.chance(0.25)) return { ...profile, thinkMs };
  const everyMs = { ...profile.everyMs };
  for (const kind of emptying) everyMs[kind] *= 8;
  return { ...profile, thinkMs, everyMs };
}

export class SimTrackingMark implements TrackingMark {
  isSet = false;

  set(): void {
    this.isSet = true;
  }
}

/** Adds a cache host to the node's engine, if the run has a cache. */
export function hostSimCache(
  world: World,
  { clock, trackingMark }: { readonly clock: SimClock; readonly trackingMark: TrackingMark },
  engine: Engine,
  group: GroupHost<ControlCommand, ControlResult>,
  locks: ControlMachine,
): CacheHost | undefined {
  const { cacheBounds: bounds } = world;
  if (bounds === undefined) return undefined;
  const random = { identity: () => world.identity() };
  const options = {
    bounds,
    clock,
    trackingMark,
    random,
    group,
    roster: () => locks.roster.current,
    leaseMs: SIM_LEASE_MS,
  };
  const cache = new CacheHost(options, engine);
  locks.roster.onChange = (roster) => cache.rosterChanged(roster);
  engine.addComponent(cache);
  return cache;
}
