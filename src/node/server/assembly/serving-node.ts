import type { Logger } from "../../../core/kernel/logger.ts";
import { asError } from "../../../core/kernel/thrown.ts";
import type { EngineEvents } from "../../engine/engine-host.ts";
import { systemClock } from "../../io/clocks.ts";
import type { PeerStatistics } from "../../io/peer/options.ts";
import { EventLoopTurns } from "../../io/turns.ts";
import { assert } from "../../../core/kernel/assert.ts";
import { ChurnSet } from "../../../core/kernel/churn.ts";
import type { Interrupt } from "../../../core/kernel/interrupt.ts";
import type { Steps } from "../../../core/kernel/steps.ts";
import { CONTROL_GROUP, type ReplicaId } from "../../../core/raft/types.ts";
import type { SegmentedLog } from "../../../core/wal/log.ts";
import type { ApplicationDependencies, CreateApplication } from "./application.ts";
import type { AssemblyContext } from "./subsystems.ts";
import {
  type AssembledNode,
  assembleNode,
  type NodeCore,
  type AssemblyDependencies,
  type NodeServiceDependencies,
} from "./assemble-node.ts";
import { CatchUp, describeBehind } from "../plumbing/groups/catch-up.ts";
import { ClockSkew } from "../features/cluster/clock-skew.ts";
import { warnOfLargeNumbers } from "../features/cluster/first-numbers.ts";
import { logLevelHold } from "../features/cluster/level-log.ts";
import { isReady, nodeStatistics } from "../plumbing/groups/node-report.ts";
import { Readiness, SILENT_PEER_MS } from "../features/cluster/readiness.ts";
import { StopWait } from "../features/cluster/stop-wait.ts";
import { healthProblemOf } from "../features/cluster/node-health.ts";
import { Stalls, TICK_MS } from "../plumbing/dispatch/stalls.ts";
import type { Run } from "../plumbing/handlers/handler.ts";
import { createRun } from "../plumbing/dispatch/run.ts";
import { endWaits } from "../plumbing/dispatch/waits.ts";
import type { HttpServer } from "../plumbing/http/http-server.ts";
import { openSqs, type SqsDependencies } from "../features/sqs/open.ts";
import type { StartProgress } from "./startup/start-progress.ts";
import { runWithPauses } from "./startup/starting.ts";
import { verifyPages } from "./startup/verify-pages.ts";
import { loggedEvents } from "../plumbing/telemetry/engine-log.ts";
import { HttpStatistics } from "../plumbing/telemetry/http-statistics.ts";
import { LeaderChangeLogger, logInternalError } from "../plumbing/telemetry/logging.ts";
import { Metrics } from "../features/metrics/metrics.ts";
import type { OtlpTracer } from "../plumbing/telemetry/tracing/otlp-tracer.ts";
import type { NodeConfiguration } from "./configuration.ts";

/** The steps of a start that may wait. */
export type StartSteps<Result> = Steps<Result, Promise<unknown>>;

type BaseDependencies = AssemblyDependencies<Promise<unknown>>;

export interface ServingDependencies extends Omit<
  BaseDependencies,
  "configuration" | "clock" | "engine" | "events" | "services"
> {
  readonly configuration: NodeConfiguration;
  readonly engine: Omit<BaseDependencies["engine"], "scheduler"> & { readonly log: SegmentedLog };
  /** The data directory, for messages. */
  readonly path: string;
  readonly peerStatistics: PeerStatistics;
  readonly http: HttpServer;
  readonly createApp: CreateApplication;
  readonly progress: StartProgress;
  readonly tracer?: OtlpTracer | undefined;
  /** Aborts loading. */
  readonly signal: AbortSignal | undefined;
  services(core: NodeCore): StartSteps<Omit<NodeServiceDependencies, "counters">>;
  /** May add subsystems, whose handlers and metrics the application then includes. */
  application(node: AssembledNode): OwnApplication;
  /**
   * Called after a fatal error. The node must then be stopped.
   *
   * @param source where the error arose, if its message does not yet tell the operator what to do
   */
  fail(error: Error, source?: "disk" | "turn"): void;
}

/** The part of the HTTP application that depends on the node's files and sockets. */
export interface OwnApplication extends Pick<
  ApplicationDependencies,
  "allowedHosts" | "intake" | "sockets" | "backups" | "assets" | "dashboard" | "initialWait"
> {
  readonly sqs?: Pick<SqsDependencies, "key" | "keyConflict">;
  readonly wrapRun?: (run: Run) => Run;
}

interface Running extends AssembledNode {
  readonly stopWait: StopWait;
  readonly catchUp: CatchUp;
  readonly readiness: Readiness;
  readonly clockSkew: ClockSkew;
}

const SUBSYSTEM_TICK_MS = 250;
/** How long a shutdown lets requests in flight finish before it closes their connections. */
const STOP_GRACE_MS = 2_000;
/**
 * This long into the shutdown's `STOP_GRACE_MS`, the requests that are still waiting are cancelled. The rest of the
 * time is for sending their replies.
 */
const WAIT_MS = 1_500;
/** A restarted node waits this many election timeouts for a shard's leader before it is ready without that shard. */
const CATCH_UP_ELECTION_TIMEOUTS = 4;

/**
 * Runs an assembled node on the event loop, behind its HTTP application, until it stops gracefully. It opens no file
 * and no socket itself, so the simulated cluster runs it too.
 */
export class ServingNode {
  private readonly turns = new EventLoopTurns();
  private readonly waits = new ChurnSet<Interrupt>();
  private readonly counters: NonNullable<AssemblyContext["counters"]>;
  private readonly leaderChanges: LeaderChangeLogger;
  /** Set once the node is stopping and refuses new requests. */
  private stopCause: "planned" | "failed" | undefined;
  private core: NodeCore | undefined;
  private running: Running | undefined;

  constructor(private readonly deps: ServingDependencies) {
    this.leaderChanges = new LeaderChangeLogger(deps.log, deps.configuration.nodeId);
    const statistics = (): ReturnType<typeof nodeStatistics> => {
      assert(this.core !== undefined, "counters are read after the engine is built");
      return nodeStatistics({ ...this.core, peers: deps.peerStatistics, log: deps.engine.log, loop: this.turns });
    };
    this.counters = { http: new HttpStatistics(), statistics };
  }

  /** Undefined until the node has started. */
  get context(): AssemblyContext | undefined {
    return this.running?.context;
  }

  /** Loads the groups and opens the subsystems. @throws {SnapshotFormatError} or a system error */
  load(): Promise<AssembledNode> {
    const { deps, turns } = this;
    const steps = assembleNode({
      ...deps,
      clock: systemClock,
      engine: { ...deps.engine, scheduler: turns },
      events: this.events(),
      services: (core) => this.services(core),
      report: (core) => ({
        ...deps.report(core),
        levels: core.engine.features,
        isShortOfMemory: core.engine.memory.isShort,
        healthProblem: healthProblemOf(core.engine.health, (replica) => core.group.nodeIdOf(replica)),
        missingDiskBytes: core.engine.disk.reserve.missingBytes,
        isWaitingToStop: this.running?.stopWait.isWaiting === true,
        shortfall: this.running?.readiness.shortfall,
        clockSkewMs: this.running?.clockSkew.largeSkewMs,
        connectivity: core.engine.health.connectivity,
        behind: this.running?.catchUp.behind(systemClock.monotonicMs()),
      }),
    });
    return runWithPauses(steps, deps.signal);
  }

  /** Starts the engine's turns and answers requests. The caller connects the engine to its peers next. */
  serve(node: AssembledNode): void {
    const { deps, turns } = this;
    const { context, subsystems, opened } = node;
    const stopWait = subsystems.add(new StopWait(context, opened.ledger.service?.host));
    const readiness = subsystems.add(new Readiness(context, opened.cache.host));
    const clockSkew = subsystems.add(new ClockSkew(context));
    const app = deps.createApp(this.applicationDependencies(node));
    this.running = { ...node, stopWait, readiness, clockSkew, catchUp: this.finishLoading(context) };
    deps.http.answerWith((request, server) => app.fetch(request, server));
    for (const { tick, tickMs = SUBSYSTEM_TICK_MS } of subsystems.all) if (tick) turns.every(tickMs, tick);
    turns.start(() => this.turn(node));
  }

  /** Keeps serving while stopping now would lose a quorum, for at most `limitMs`. */
  async waitToStop(limitMs: number): Promise<void> {
    await this.running?.stopWait.begin(limitMs);
  }

  /**
   * Transfers leadership, lets the requests finish and stops the engine's turns. The caller then runs the cleanups that
   * were registered with `onClose`.
   *
   * @param isBroken whether the node has had a fatal error, after which it hands nothing over to other nodes
   */
  async stop(isBroken: () => boolean): Promise<void> {
    this.leaderChanges.stop();
    if (this.running !== undefined) {
      const { context, subsystems, stopWait } = this.running;
      const { http, engine } = this.deps;
      const handOver = async (): Promise<void> => {
        if (!isBroken()) await context.groups.handOver((replica) => engine.network.isConnected(replica));
      };
      await stopWait.end();
      // Transfer leadership while still accepting requests, so that clients see only a short delay.
      await handOver();
      if (!isBroken()) await subsystems.finish();
      this.stopCause = isBroken() ? "failed" : "planned";
      await subsystems.refuse();
      const stopTimer = systemClock.after(WAIT_MS, () => endWaits(this.waits));
      await http.stop(STOP_GRACE_MS);
      stopTimer();
      await context.groups.cancelsSent();
      if (!isBroken()) await subsystems.leave();
      // Another stopping node may have transferred leadership here in the meantime.
      await handOver();
    }
    this.turns.stop();
  }

  private events(): EngineEvents {
    const { configuration, log } = this.deps;
    const nodeIdOf = (replica: ReplicaId): string | undefined => this.context?.group.nodeIdOf(replica);
    return {
      ...loggedEvents(configuration, this.deps.path, log, nodeIdOf),
      failed: (error) => this.deps.fail(error, "disk"),
      groupStopped: (group, stop) => {
        assert(this.core !== undefined, "groups are opened before they run");
        const { message, reason, index } = this.core.groups.stopped(group, stop);
        log.error({ group, index, reason }, message);
        if (group === CONTROL_GROUP) this.context?.group.stopped();
      },
      leaderChanged: (group, term, leader, wasHandedOver) => {
        this.leaderChanges.changed({ group, term, leader: nodeIdOf(leader), wasHandedOver });
        this.running?.opened.dashboard.monitor?.leaderChanged();
      },
    };
  }

  private *services(core: NodeCore): StartSteps<NodeServiceDependencies> {
    this.core = core;
    const { configuration, log, onClose } = this.deps;
    const { engine } = core;
    const machine = core.group.state;
    const startsAtOne = configuration.numbersFrom === "1";
    engine.features.policy = {
      hold: configuration.holdLevel,
      controlLevel: () => machine.featureLevel,
      wallMs: () => (startsAtOne ? 0 : systemClock.wallMs()),
    };
    onClose(logLevelHold(engine.features, log));
    if (startsAtOne) onClose(warnOfLargeNumbers(machine, log));
    return { ...(yield* this.deps.services(core)), counters: this.counters };
  }

  private applicationDependencies(node: AssembledNode): ApplicationDependencies {
    const { configuration, tracer, log } = this.deps;
    const { context, subsystems, opened } = node;
    const { group, gate } = context;
    const { sqs: keys, wrapRun = (run) => run, ...own } = this.deps.application(node);
    const sqs = openSqs({
      ...keys,
      store: opened.queues.store,
      clusterId: context.identity.clusterId,
      gate,
      publicUrl: configuration.sqsUrl,
      hasEncryptedDisks: configuration.hasEncryptedDisks,
    });
    const unlabelledRequests = (): number => gate?.unlabelledRequests ?? 0;
    return {
      ...own,
      run: wrapRun(createRun([...subsystems.all, sqs])),
      metrics: new Metrics(
        { ...this.counters, status: group.status, spans: tracer?.counts, unlabelledRequests },
        subsystems.all.flatMap(({ metrics }) => metrics ?? []),
      ),
      statistics: this.counters.http,
      stalls: watchStalls(node, log),
      waits: this.waits,
      stopCause: () => this.stopCause,
      cache: opened.cache.api,
      sqs: sqs.credentials,
      access: gate,
      status: group.status,
      onInternalError: logInternalError(log),
      onTracedError: (code, route, traceId) => log.debug({ code, route, trace_id: traceId }, "request failed"),
      tracer,
    };
  }

  /**
   * Starts the background work that follows loading: tracking the shards' catch-up, and verifying their older
   * checkpoint pages.
   */
  private finishLoading({ engine, groups }: NodeCore): CatchUp {
    const { configuration, progress, onClose } = this.deps;
    const isUp = (replica: ReplicaId): boolean => replica === groups.control.raft.self || engine.isConnected(replica);
    const catchUp = new CatchUp(() => groups.all, isUp, CATCH_UP_ELECTION_TIMEOUTS * configuration.electionTimeoutMs);
    engine.health.isReady = () => isReady(groups.control, catchUp.behind(systemClock.monotonicMs()));
    engine.health.lapses.silentMs = Math.max(SILENT_PEER_MS, configuration.electionTimeoutMs);
    progress.begin(() => {
      const behind = catchUp.behind(systemClock.monotonicMs());
      const { control } = groups;
      if (catchUp.isDone && control.ingress.isRegistered) progress.end();
      if (control.raft.leader === 0) return undefined;
      const { appliedIndex, lastIndex } = control.raft.log;
      if (control.ingress.isRegistered) return behind.length === 0 ? undefined : behind.map(describeBehind).join("; ");
      return control.isApplying ? `the locks are catching up, at entry ${appliedIndex} of ${lastIndex}` : undefined;
    });
    const { checkpoints } = engine.snapshots.store;
    const isReplaying = (): boolean => catchUp.behind(systemClock.monotonicMs()).length > 0;
    if (checkpoints !== undefined) onClose(verifyPages(checkpoints, isReplaying, (error) => this.deps.fail(error)));
    return catchUp;
  }

  /**
   * Runs one turn of the engine. If it throws, an invariant is broken, so the node stops before it gives wrong answers.
   */
  private turn({ context, subsystems }: AssembledNode): number {
    try {
      return context.engine.pacedTurn();
    } catch (error) {
      this.turns.stop();
      context.group.break();
      void subsystems.refuse();
      this.deps.fail(asError(error), "turn");
      return Number.POSITIVE_INFINITY;
    }
  }
}

function watchStalls({ context, subsystems, opened }: AssembledNode, log: Logger): Stalls {
  const stalls = new Stalls(systemClock, (pausedMs) =>
    log.info({ paused_ms: pausedMs }, "this node did not run for a while, so it refuses the writes that waited"),
  );
  subsystems.add({ tick: () => stalls.tick(context.groups.control.raft.leader !== 0), tickMs: TICK_MS });
  opened.cache.host.onMembershipChange = (event) => stalls.missed(event);
  return stalls;
}
