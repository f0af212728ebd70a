import type { ReplicaId } from "../../../../core/raft/types.ts";
import type { LedgerHost } from "../../../engine/ledger/ledger-host.ts";
import { decideStop, type StopDecision } from "../../../engine/stopping/stop-decision.ts";
import { StopWatch } from "../../../engine/stopping/stop-watch.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";

const POLL_MS = 100;
/** How long a stop waits before it logs a warning. The peers of a healthy cluster answer sooner. */
const QUIET_MS = 300;
const REMIND_MS = 30_000;
const LEDGER_HINT =
  '. A validator counts only while it signs, so it may need "mufakat ledger rotate" or "mufakat ledger remove"';

interface Wait {
  readonly startedMs: number;
  readonly deadlineMs: number;
  readonly resolve: () => void;
}

/**
 * Delays this node's shutdown while stopping would lose quorum (`--stop-wait`). It runs on every node, even without the
 * flag, because it also answers the peers that are about to stop.
 */
export class StopWait implements Subsystem {
  readonly tickMs = 1_000;
  readonly tick = (): void => this.watch.refresh();
  readonly metrics: SubsystemMetrics = {
    text: (page) => {
      const seconds = this.wait === undefined ? 0 : (this.context.engine.nowMs() - this.wait.startedMs) / 1000;
      const help = "How long this node has delayed its stop to keep a majority, in seconds. Otherwise 0.";
      page.add("mufakat_stop_wait_seconds", "gauge", help, seconds);
    },
  };
  private readonly watch: StopWatch;
  private wait: Wait | undefined;
  private logged: { readonly nodes: string; readonly atMs: number } | undefined;

  constructor(
    private readonly context: Pick<NodeContext, "engine" | "group" | "clock" | "log">,
    ledger: LedgerHost | undefined,
  ) {
    this.watch = new StopWatch(context.engine, ledger, () => this.decide());
    context.engine.addComponent(this.watch);
  }

  get isWaiting(): boolean {
    return this.wait !== undefined;
  }

  /** Resolves once the node may stop, or after `limitMs`. */
  begin(limitMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const startedMs = this.context.engine.nowMs();
    this.wait = { startedMs, deadlineMs: startedMs + limitMs, resolve };
    this.poll();
    return promise;
  }

  /** Ends any wait, and tells the peers that this node shuts down. Resolves after the turn that sends the message. */
  end(): Promise<void> {
    if (this.watch.phase !== "leaving") this.watch.announce("leaving");
    this.wait?.resolve();
    this.wait = undefined;
    return new Promise((resolve) => this.context.clock.defer(resolve));
  }

  private poll(): void {
    if (this.wait === undefined) return;
    this.watch.announce("waiting");
    this.decide();
    this.context.clock.after(POLL_MS, () => this.poll());
  }

  private decide(): void {
    const { wait } = this;
    if (wait === undefined) return;
    const { engine, log } = this.context;
    const nowMs = engine.nowMs();
    const decision = decideStop(this.watch.view());
    if (decision.type === "wait" && nowMs < wait.deadlineMs) {
      if (nowMs - wait.startedMs >= QUIET_MS) this.report(decision, wait, nowMs);
      return;
    }
    const fields = { waited_ms: Math.round(nowMs - wait.startedMs) };
    if (decision.type === "stop") log.info(fields, `free to stop: ${decision.because}`);
    else
      log.warn(
        { ...fields, at_risk: decision.atRisk },
        "--stop-wait has run out, so this node stops although that loses quorum",
      );
    void this.end();
  }

  private report(decision: Extract<StopDecision, { type: "wait" }>, wait: Wait, nowMs: number): void {
    const { awaited, awaitedLinks, atRisk } = decision;
    const { group, log } = this.context;
    const nameOf = (replica: ReplicaId): string => group.nodeIdOf(replica) ?? `replica ${replica}`;
    const names = awaited.filter((replica) => replica !== 0).map(nameOf);
    const links = awaitedLinks.map((ends) => `the link between ${ends.map(nameOf).join(" and ")}`);
    const nodes = [...names, ...links].join(", ") || "a replacement of the removed node";
    if (this.logged !== undefined && nowMs - this.logged.atMs < (this.logged.nodes === nodes ? REMIND_MS : QUIET_MS))
      return;
    this.logged = { nodes, atMs: nowMs };
    const seconds = Math.ceil((wait.deadlineMs - nowMs) / 1000);
    log.warn(
      { waiting_for: names, at_risk: atRisk, seconds_left: seconds },
      `stopping now would lose quorum, so this node keeps serving and waits for ${nodes}. It stops once enough ` +
        `nodes are back, replaced or removed, when all running nodes are told to stop, on SIGINT, or in ${seconds} s` +
        (atRisk.join() === "ledger" ? LEDGER_HINT : ""),
    );
  }
}
