import type { Prng } from "../../../src/core/kernel/prng.ts";
import type { NamespaceNetwork } from "../../support/cluster/namespace-network.ts";
import type { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import type { Clocks } from "../clocks.ts";
import type { Disks } from "../disks.ts";
import type { PlannedFault } from "../faults.ts";
import type { FaultRecord, History } from "../history.ts";
import type { Members } from "../members.ts";
import type { Observer } from "../observer.ts";
import type { SimulatedClients } from "../simulation.ts";
import type { Pipelines } from "../workload/pipelines/pipelines.ts";

export interface NemesisTools {
  readonly cluster: ProcessCluster;
  readonly members: Members;
  readonly history: History;
  readonly observer: Observer;
  /** Present if the run uses namespaces, which can also cut nodes off from clients. */
  readonly namespaces: NamespaceNetwork | undefined;
  /** Present if the run fills disks. */
  readonly disks: Disks | undefined;
  /** Present if the run skews clocks. */
  readonly clocks: Clocks | undefined;
  /** Present in a simulated run. */
  readonly clients: SimulatedClients | undefined;
  /** Present if the load includes them. */
  readonly pipelines: Pipelines | undefined;
  /** Called when a fault begins. */
  readonly onFault: (what: string) => void;
}

/** The parts of the nemesis that a fault uses. */
export interface Striker {
  readonly tools: NemesisTools;
  /** Picks the leader half of the time, otherwise a random member. */
  target(prng: Prng): string;
  /** Logs the fault. @returns its description, with the current leader */
  announce(kind: string, what: string): string;
  /** Returns early when the run is over. */
  wait(ms: number): Promise<void>;
}

/** A fault's history record without its kind and times. */
export type Struck = Omit<FaultRecord, "type" | "n" | "fault" | "from_us" | "to_us">;

/** Injects one fault and ends it. */
export type Strike = (striker: Striker, fault: PlannedFault, prng: Prng) => Promise<Struck>;

export function secondsOf({ lastsMs }: PlannedFault): string {
  return (lastsMs / 1_000).toFixed(1);
}
