/** Runs one turn of a cell through a client, measures the servers beside it, and checks what the turn has done. */
import type { Order } from "../clients/body.ts";
import { driven, type DriverName } from "../clients/driven.ts";
import type { CallSetup, InterfaceName, OperationName } from "../drivers/setups.ts";
import type { PeerProgram } from "../peers/installed.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Load, Sample } from "../rounds/workload.ts";
import { cpuSecondsOf, untilQuiet } from "../servers/usage.ts";
import type { Kind, System } from "./systems.ts";

/**
 * What a turn does to a system's contents, which are checked after it. It `adds` one item for each operation, `removes` a
 * backlog, `replays` a backlog again and again, or `writes` or `reads` one key for each caller.
 */
export type Effect = "adds" | "removes" | "replays" | "writes" | "reads";

/** An operation with its input. */
export interface Work {
  readonly operation: OperationName;
  readonly via: InterfaceName;
  readonly name: string;
  readonly data: Order;
  readonly callers: number;
  /** Without it, only the replies show the effect, and the driver checks them. */
  readonly effect?: readonly [Effect, Kind] | undefined;
}

export interface Client {
  readonly name: string;
  readonly system: System;
  /** The programs that it needs besides those of its system. */
  readonly needs?: readonly PeerProgram[];
  /** It asks no server, so the idle servers' CPU time does not count. */
  readonly isLocal?: boolean;
  /** Resolves with the rate of its steps. If it measures servers of its own, their CPU time is `cpuSeconds`. */
  run(stage: Stage, setup: CallSetup, seconds: number): Promise<Sample>;
}

const MAX_BACKLOG = 20_000;
const MAX_BACKLOG_BYTES = 32_000_000;
const REPLAYED_EVENTS = 1_000;
const REPLAYED_BYTES = 4_000_000;
/** The length of a turn that ends after its first step. */
const ONE_STEP_SECONDS = 1e-6;
/** The longest wait for the work that servers do after their last reply, such as a snapshot. */
const SETTLE_SECONDS = 1;

/** Runs a driver. All its cells share its process. */
export function inDriver(driver: DriverName): Client["run"] {
  return (stage, setup, seconds) => driven({ driver, variant: driver, setup: async () => setup })(stage, seconds);
}

/** The sample's value is the rate of operations, and `cpuSeconds` belongs to all servers of the stage. */
export function loadOf(client: Client, { effect: [effect, kind] = [] as never, ...work }: Work): Load {
  const { system } = client;
  const bytes = JSON.stringify(work.data).length;
  let lastRate = 0;
  const backlogFor = (seconds: number): number | undefined => {
    if (effect === "replays") return Math.min(REPLAYED_EVENTS, Math.floor(REPLAYED_BYTES / bytes));
    if (effect !== "removes") return undefined;
    return Math.ceil(Math.min(Math.max(work.callers, lastRate * seconds), MAX_BACKLOG, MAX_BACKLOG_BYTES / bytes));
  };
  return async (stage, seconds) => {
    const backlog = backlogFor(seconds);
    const setup: CallSetup = { ...work, ...(await system.start(stage)), ...(backlog && { backlog }) };
    const contents = await stage.once(`the contents of ${work.name}`, async () => {
      const opened = kind && system.contents?.(stage, setup, kind);
      if (effect === "reads" || effect === "replays") await opened?.fill(backlog ?? work.callers);
      return opened;
    });
    if (effect === "removes") {
      await contents?.fill(backlog ?? 0);
      await untilQuiet(stage.serverPids, SETTLE_SECONDS);
    }

    const pids = client.isLocal === true ? [] : stage.serverPids;
    const cpuBefore = cpuSecondsOf(pids);
    const sample = await client.run(stage, setup, effect === "removes" ? ONE_STEP_SECONDS : seconds);
    await untilQuiet(pids, SETTLE_SECONDS);
    const cpuSeconds = sample.cpuSeconds ?? cpuSecondsOf(pids) - cpuBefore;
    const operations = (sample.operations ?? 0) * (backlog ?? 1);
    lastRate = sample.value * (backlog ?? 1);

    const expected = { adds: operations, removes: 0, writes: work.callers, reads: undefined, replays: undefined }[
      effect
    ];
    const found = expected === undefined ? undefined : await contents?.empty();
    if (found !== expected)
      throw new Error(`The check after the turn has found ${found} items instead of ${expected}.`);
    return { ...sample, value: lastRate, operations, cpuSeconds };
  };
}
