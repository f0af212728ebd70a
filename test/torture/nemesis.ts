import { Prng } from "../../src/core/kernel/prng.ts";
import type { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { losses, type PlannedFault } from "./faults.ts";
import type { FaultRecord } from "./history.ts";
import type { Members } from "./members.ts";
import type { NemesisTools, Striker } from "./strikes/strike.ts";
import { strikes } from "./strikes/strikes.ts";

/** Heals the network, resumes paused nodes and restarts stopped members. */
export function heal(cluster: ProcessCluster, members: Members): void {
  cluster.heal();
  for (const { id, paused } of cluster.nodes) {
    if (paused) cluster.signal(id, "SIGCONT");
    else if (members.ids.includes(id) && !cluster.runningIds.includes(id)) cluster.startNode(id);
  }
}

/** A calm cluster has time to elect a leader and to wait out the cache's leases between two faults. */
const CALM_GAP_MS = 8_000;

/** Injects the planned faults one at a time. */
export class Nemesis implements Striker {
  private stopping = false;
  private isGivenUp = false;
  private isCalm = false;
  private done = 0;

  /** @param atLeast the minimum number of faults to inject, even after the time is up */
  constructor(
    readonly tools: NemesisTools,
    private readonly atLeast: number,
  ) {}

  /** Runs until {@link stop} is called, which also shortens the fault in progress. */
  async run(plan: Iterable<PlannedFault>): Promise<void> {
    for (const fault of plan) {
      await this.wait(fault.afterMs + (this.isCalm && this.done >= this.atLeast ? CALM_GAP_MS : 0));
      if (this.isOver) return;
      await this.carryOut(fault);
      this.done++;
    }
  }

  /** Leaves longer gaps, once `atLeast` faults have run. */
  calmDown(): void {
    this.isCalm = true;
  }

  stop(): void {
    this.stopping = true;
  }

  /** Stops even if fewer than `atLeast` faults have run. */
  giveUp(): void {
    this.isGivenUp = true;
  }

  target(prng: Prng): string {
    const { members, observer } = this.tools;
    const { leader } = observer;
    // A node that was just removed may still claim to lead.
    const leads = leader !== undefined && members.ids.includes(leader);
    return leads && prng.chance(0.5) ? leader : prng.pick(members.ids);
  }

  announce(kind: string, what: string): string {
    const { leader } = this.tools.observer;
    const detail = leader === undefined ? what : `${what} (${leader} leads)`;
    this.tools.onFault(`${kind}: ${detail}`);
    return detail;
  }

  async wait(ms: number): Promise<void> {
    const endMs = performance.now() + ms;
    while (!this.isOver && performance.now() < endMs) await Bun.sleep(Math.min(50, endMs - performance.now()));
  }

  private get isOver(): boolean {
    return this.isGivenUp || (this.stopping && this.done >= this.atLeast);
  }

  private async carryOut(fault: PlannedFault): Promise<void> {
    const { history, members, onFault } = this.tools;
    // Wait for full replication before destroying data, as an operator would. Otherwise two of a shard's three nodes
    // could lose their disks in quick succession, and the shard would be lost.
    const lacks = losses.includes(fault.kind) ? await members.lacks() : undefined;
    if (lacks !== undefined) {
      onFault(`${fault.kind} is skipped: ${lacks}`);
      return;
    }
    const from_us = history.nowUs();
    const struck = await strikes[fault.kind](this, fault, new Prng(fault.seed));
    history.add<FaultRecord>({ type: "fault", fault: fault.kind, ...struck, from_us, to_us: history.nowUs() });
  }
}
