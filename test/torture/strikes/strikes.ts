import type { FaultKind } from "../faults.ts";
import { cutClient, killClient, pauseClient } from "./clients.ts";
import { clockDrift, clockStep } from "./clocks.ts";
import { amnesia, bitFlip, lose, truncate } from "./damage.ts";
import { diskFull } from "./disk-full.ts";
import { grow, replace, replicas, shrink } from "./membership.ts";
import { oneWay, partition } from "./network.ts";
import { kill, pause, restartAll, rolling, transfer } from "./processes.ts";
import { restore } from "./restore.ts";
import type { Strike } from "./strike.ts";

/** Maps each kind of fault to the function that injects it. */
export const strikes: Readonly<Record<FaultKind, Strike>> = {
  kill,
  pause,
  "restart-all": restartAll,
  rolling,
  transfer,
  partition,
  "one-way": oneWay,
  "clock-step": clockStep,
  "clock-drift": clockDrift,
  grow,
  shrink,
  wipe: replace,
  replicas,
  "bit-flip": bitFlip,
  "truncate-file": truncate,
  "lose-file": lose,
  amnesia,
  "disk-full": diskFull,
  restore,
  "client-kill": killClient,
  "client-pause": pauseClient,
  "client-cut": cutClient,
};
