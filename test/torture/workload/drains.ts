import { type Cluster, connect, type Job, MufakatError } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import type { DrainedRecord, DrainRecord, History } from "../history.ts";
import type { Recovery } from "../recovery.ts";
import { clientError, liveMessages, Programs, type Service, type ServiceContext } from "./service.ts";

/** By name, their `maxDeliveries`. */
const QUEUES = { "drained-a": 2, "drained-b": 5 };
const FUNCTIONS = 3;
const GROUPS = 4;
const TIMEOUTS_MS = [1_000, 2_000, 4_000, 10_000];
/** It outlasts any call, so a delivery times out only if its call has not confirmed its end. */
const VISIBILITY_MS = 15_000;
const PUBLISH_MS = 900;
const BETWEEN_CALLS_MS = 1_500;
/** A lost delivery comes back after its visibility, and the rest of its group follows. */
const EMPTY_MS = 45_000 + VISIBILITY_MS;
const TICK_MS = 50;

interface Data {
  readonly group: string | undefined;
  readonly number: number;
  /** Its handler throws each time. */
  readonly isPoison: boolean;
}

/** Serverless functions that a timer starts. Each drains a queue, with handlers that are quick, slow or failing. */
export class DrainApplication implements Service {
  private readonly publishers: Programs;
  private readonly functions: Programs;
  private numbers = 0;
  private calls = 0;

  private constructor(private readonly context: ServiceContext) {
    this.publishers = new Programs(context);
    this.functions = new Programs(context);
  }

  static async start(context: ServiceContext): Promise<DrainApplication> {
    await using operator = connect([...context.urls]);
    for (const [name, maxDeliveries] of Object.entries(QUEUES)) {
      await operator.queue(name).configure({ maxDeliveries, visibilityMs: VISIBILITY_MS, backoffMs: 100 });
    }
    const application = new DrainApplication(context);
    application.publishers.start("drain-publisher", (cluster) => application.produce(cluster));
    for (let number = 1; number <= FUNCTIONS; number++) application.startFunction(`function${number}`);
    return application;
  }

  async finish(recovery: Pick<Recovery, "demand">): Promise<void> {
    const { history, urls } = this.context;
    await this.publishers.stop();
    await using operator = connect([...urls]);
    const queues = Object.keys(QUEUES).map((name) => operator.queue<Data>(name));
    const isEmpty = async () => (await Promise.all(queues.map(liveMessages))).every((live) => live === 0);
    await recovery.demand("the functions drain their queues", () =>
      eventually(isEmpty, { deadlineMs: EMPTY_MS, intervalMs: 500, what: "no message is left" }),
    );
    await this.functions.stop();
    await recovery.demand("the dead letters of the drained queues can be listed", async () => {
      for (const [name, max_deliveries] of Object.entries(QUEUES)) {
        for await (const { data, attempt, failures } of operator.queue<Data>(name).deadLetters()) {
          record(history, "dead", name, data!, { attempt, failures, max_deliveries });
        }
      }
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.publishers.stop(), this.functions.stop()]);
  }

  private async produce(cluster: Cluster): Promise<void> {
    const { history, prng } = this.context;
    while (!this.publishers.isStopping) {
      const queue = prng.pick(Object.keys(QUEUES));
      const batch = Array.from({ length: prng.pick([1, 1, 1, 2, 6]) }, (): Data => {
        const group = prng.chance(0.4) ? `g${prng.int(GROUPS)}` : undefined;
        return { group, number: ++this.numbers, isPoison: prng.chance(0.03) };
      });
      const from_us = history.nowUs();
      const messages = batch.map((data) => ({ data, group: data.group }));
      const result = await cluster.queue<Data>(queue).publishBatch(messages).catch(clientError);
      if (!(result instanceof MufakatError))
        for (const data of batch) record(history, "published", queue, data, { from_us });
      await Bun.sleep(prng.next() * PUBLISH_MS);
    }
  }

  private startFunction(name: string): void {
    const { prng } = this.context;
    let open: Invocation | undefined;
    this.functions.start(name, async (cluster) => {
      open?.killed();
      open = undefined;
      while (!this.functions.isStopping) {
        open = new Invocation(++this.calls, this.context, () => this.publishers.isStopping);
        await open.run(cluster);
        open = undefined;
        await Bun.sleep(prng.next() * BETWEEN_CALLS_MS);
      }
    });
  }
}

/** One call of `drain`, with the runs of its handler. */
class Invocation {
  private readonly known: Pick<DrainRecord, "type" | "call" | "queue" | "timeout_us" | "concurrency" | "from_us">;
  /** Each records the end of a handler that still runs. */
  private readonly running = new Set<(ending: string) => void>();
  private isLost = false;
  private stalledUs = 0;
  private tickedUs: number;

  constructor(
    call: number,
    private readonly context: ServiceContext,
    private readonly isCalm: () => boolean,
  ) {
    const { history, prng } = context;
    const from_us = (this.tickedUs = history.nowUs());
    const options = { timeout_us: prng.pick(TIMEOUTS_MS) * 1_000, concurrency: prng.pick([1, 2, 5]) };
    this.known = { type: "drain", call, queue: prng.pick(Object.keys(QUEUES)), ...options, from_us };
  }

  async run(cluster: Cluster): Promise<void> {
    const { queue, call, timeout_us, concurrency } = this.known;
    const ticker = setInterval(() => this.tick(), TICK_MS);
    const result = await cluster
      .queue<Data>(queue)
      .drain((data, job) => this.handle(data, job), {
        timeoutMs: timeout_us / 1_000,
        concurrency,
        onCompleted: (data, { attempt }) => record(this.context.history, "completed", queue, data, { call, attempt }),
        onError: (error) => (this.isLost ||= error instanceof MufakatError && error.code === "delivery_lost"),
      })
      .catch(clientError);
    clearInterval(ticker);
    this.end(
      result instanceof MufakatError
        ? { code: result.code }
        : { completed: result.completed, is_empty: result.isEmpty },
    );
  }

  killed(): void {
    for (const end of this.running) end("killed");
    this.end({ code: "killed" });
  }

  /** A late tick shows a pause, or a busy machine. */
  private tick(): void {
    const nowUs = this.context.history.nowUs();
    this.stalledUs += Math.max(0, nowUs - this.tickedUs - TICK_MS * 1_000);
    this.tickedUs = nowUs;
  }

  private end(result: Pick<DrainRecord, "completed" | "is_empty" | "code">): void {
    const { history } = this.context;
    this.tick();
    const lost = this.isLost ? { is_lost: true as const } : {};
    history.add<DrainRecord>({ ...this.known, ...result, ...lost, stalled_us: this.stalledUs, to_us: history.nowUs() });
  }

  private handle(data: Data, { attempt, failures, signal }: Job): Promise<void> {
    const { history, prng } = this.context;
    const { queue, call, timeout_us } = this.known;
    const from_us = history.nowUs();
    const isSlow = !this.isCalm() && prng.chance(0.12);
    const fails = data.isPoison || (!this.isCalm() && prng.chance(0.05));
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const end = (ending: string): void => {
      if (!this.running.delete(end)) return;
      record(history, "ran", queue, data, { call, ending, attempt, failures, from_us });
    };
    this.running.add(end);
    const finish = (): void => {
      end(fails ? "threw" : "returned");
      if (fails) reject(new Error("This attempt fails."));
      else resolve();
    };
    const timer = setTimeout(
      finish,
      isSlow ? (prng.pick([0.3, 0.5, 0.7, 1.1]) * timeout_us) / 1_000 : prng.next() * 80,
    );
    signal.addEventListener("abort", () => {
      clearTimeout(timer);
      end(clientError(signal.reason).code);
      reject(signal.reason as Error);
    });
    return promise;
  }
}

function record(
  history: History,
  event: DrainedRecord["event"],
  queue: string,
  { group, number }: Data,
  more: Partial<DrainedRecord>,
): void {
  const to_us = history.nowUs();
  history.add<DrainedRecord>({ type: "drained", event, queue, group, number, from_us: to_us, to_us, ...more });
}
