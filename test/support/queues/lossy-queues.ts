import type { ApiError } from "../../../src/api/errors.ts";
import { printJson } from "../../../src/api/json-text.ts";
import { connectionError, refusalError } from "../../../src/library/client/errors.ts";
import { type Clock, type Cluster, connect, type ConnectOptions } from "../../../src/library/client/index.ts";
import { JsonSplit } from "../../../src/api/text/json-split.ts";
import { parseReplyJson } from "../../../src/library/client/json.ts";
import type { Attempt, LinkEvents } from "../../../src/library/client/transport.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { EmbeddedQueues } from "../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import { queueOperations } from "../../../src/node/server/features/queues/open.ts";
import { queueStore } from "../../../src/node/server/features/queues/operations/store.ts";
import { Scheduler } from "../../../src/sim/scheduler.ts";
import { LocalShard } from "./local-shard.ts";
import type { RunContext } from "../../../src/node/server/plumbing/handlers/handler.ts";

/** A `late` request fails at the client and reaches the node afterwards. A `silent` one vanishes without an error. */
export type Fate = "served" | "refused" | "lostRequest" | "lostReply" | "late" | "silent" | "slowReply";

const URL = "http://node.invalid";
const view = { node_id: "n", members: [], groups: [0, 1].map(() => ({ leader: "n", term: 1 })) };

/** The real queue handlers and state machine in virtual time, behind a transport whose faults a test chooses. */
export class LossyQueues {
  readonly prng: Prng;
  readonly sent: Attempt[] = [];
  fate: (attempt: Attempt) => Fate = () => "served";
  lateMs = (): number => this.prng.int(3_000);
  /** Time that the client's monotonic clock has missed. */
  sleptMs = 0;
  /** How long a link takes to open. */
  openMs = 0;
  /** Why no link can be opened. */
  openError: Error | undefined;
  timers = 0;
  private clusterId = "c";
  private readonly links: LinkEvents[] = [];
  readonly clock: Clock = {
    monotonicMs: () => this.scheduler.nowMs,
    wallMs: () => this.scheduler.nowMs + this.sleptMs,
    after: (delayMs, run) => {
      this.timers++;
      return this.after(delayMs, run);
    },
    defer: (run) => void this.after(0, run),
    random: () => this.prng.next(),
  };
  private readonly scheduler = new Scheduler();
  private readonly handlers = new Map<string, (input: unknown, context: RunContext) => Promise<unknown>>();

  /** @param reportsWaiting true behaves as the connection, false as HTTP */
  constructor(
    seed = 1,
    private readonly reportsWaiting = true,
  ) {
    this.prng = new Prng(seed);
    // The cluster's clock runs 1 % fast.
    const nowMs = () => Math.floor(this.clock.wallMs() * 1.01) + 1_000;
    let stop = (): void => {};
    const ringAt = (atMs: number, ring: () => void): void => {
      stop();
      stop = this.after(Math.max(1, (atMs - nowMs()) / 1.01), ring);
    };
    const shards = [new LocalShard(1, { nowMs, ringAt, stop: () => stop() })];
    const queues = new EmbeddedQueues({ shards, shardOf: () => 0, nonce: () => this.prng.int(2 ** 30), wallMs: nowMs });
    this.handlers.set("node.health", async () => ({}));
    this.handlers.set("cluster.status", async () => ({}));
    queueOperations(
      ({ name, input }, run) => this.handlers.set(name, (given, context) => run(input.parse(given), context)),
      queueStore({ queues, nodeId: "n" }),
    );
  }

  connect(options?: ConnectOptions): Cluster {
    const transport = async (_: string, events: LinkEvents) => {
      if (this.openMs > 0) await this.sleep(this.openMs);
      if (this.openError !== undefined) throw this.openError;
      this.links.push(events);
      return {
        view: { ...view, cluster_id: this.clusterId },
        send: (attempt: Attempt) => this.send(attempt),
        close() {},
      };
    };
    return connect(URL, { clock: this.clock, ...options, transport });
  }

  /** Acts as a restore from a backup of this moment: the links break, and the cluster has another id. */
  restore(): void {
    this.clusterId += "'";
    for (const link of this.links.splice(0)) link.onBroken("restored");
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }

  /** Advances virtual time until the promise settles. */
  async run<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    for (const endMs = this.scheduler.nowMs + 3_600_000; ;) {
      await new Promise(setImmediate);
      if (isSettled) return promise;
      const event = this.scheduler.next();
      if (event === undefined || event.atMs > endMs)
        throw new Error("The promise did not settle within a virtual hour.");
      event.run();
    }
  }

  pass(delayMs: number): Promise<void> {
    return this.run(this.sleep(delayMs));
  }

  private after(delayMs: number, run: () => void): () => void {
    let isCancelled = false;
    this.scheduler.after(delayMs, 0, () => isCancelled || run());
    return () => void (isCancelled = true);
  }

  /** A withdrawal never reaches the node, as on a half-open connection. */
  private send(attempt: Attempt): () => void {
    this.sent.push(attempt);
    const fate = this.fate(attempt);
    const hopMs = 1 + this.prng.int(5);
    let isOpen = true;
    const reply = (run: () => void) =>
      void this.after(fate === "slowReply" ? this.lateMs() : hopMs, () => isOpen && run());
    const fail = (): void => {
      isOpen = false;
      attempt.reject(connectionError(URL, fate, "unknown"));
    };
    const onWaiting = this.reportsWaiting
      ? () => reply(() => fate === "lostReply" || attempt.onWaiting?.())
      : undefined;
    const input = Object.fromEntries(Object.entries(attempt.input).filter(([, value]) => value !== undefined));
    const serve = () =>
      void this.handlers.get(attempt.name)!(input, { onWaiting }).then(
        (output) => {
          const bytes = printJson(output);
          const parsed = parseReplyJson(JsonSplit.document(bytes, attempt.route.returns));
          reply(fate === "lostReply" ? fail : () => attempt.resolve(parsed));
        },
        ({ code, message }: ApiError) => reply(() => attempt.reject(refusalError(URL, 409, { code, message }))),
      );
    if (fate === "refused") reply(() => attempt.reject(refusalError(URL, 503, { code: "no_leader", message: fate })));
    else if (fate !== "silent" && fate !== "lostRequest") this.after(fate === "late" ? this.lateMs() : hopMs, serve);
    if (fate === "late" || fate === "lostRequest") reply(fail);
    return () => void (isOpen = false);
  }
}
