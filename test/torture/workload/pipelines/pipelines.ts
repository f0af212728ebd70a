import { Prng } from "../../../../src/core/kernel/prng.ts";
import { eventually } from "../../../support/eventually.ts";
import { NodeChoice } from "../../../support/cluster/node-choice.ts";
import { type ClientContext, type TargetNode, TortureClient } from "../../client.ts";
import type { CensusRecord, History } from "../../history.ts";
import { Flows, listJobs } from "./flows.ts";
import { browse, browseAtRest, raiseTally, readTally, TALLY, tallyItem } from "./native.ts";
import { DEAD_LABELS, DEPOT, LABELS, MESSAGE_QUEUES, PLANT, ScratchQueues } from "./places.ts";
import { consumers, producers, type Shared } from "./scenarios.ts";
import { createQueue } from "./sqs.ts";

const THINK_MS = 30;
const CENSUS_MS = 60_000;
/** Tokens start at 2, because `readTally` uses token 1 to read the fence. */
const FIRST_TOKEN = 2;

export interface PipelinesOptions {
  readonly history: History;
  /** The nodes that clients use. The caller may change this list later. */
  readonly nodes: readonly TargetNode[];
  /** The addresses of all nodes, including those that may join later. */
  readonly urls: readonly string[];
  readonly clients: number;
  readonly prng: Prng;
}

/** The clients of one cluster. A restored cluster gets new ones, so that no request is retried across a restore. */
interface Shift {
  readonly context: ClientContext;
  readonly shared: Shared;
  readonly working: Promise<unknown>;
}

/** Clients that hand work on between queues, SQS queues and jobs in different shards. */
export class Pipelines {
  private readonly scratch = new ScratchQueues();
  private shift: Shift | undefined;
  private clients = 0;
  private nextToken = FIRST_TOKEN;

  private constructor(private readonly options: PipelinesOptions) {}

  /** @throws if the queues cannot be created */
  static async open(options: PipelinesOptions): Promise<Pipelines> {
    const pipelines = new Pipelines(options);
    const client = pipelines.newClient(pipelines.newContext());
    await eventually(async () => (await createQueue(client, DEAD_LABELS)) && createQueue(client, LABELS, DEAD_LABELS), {
      intervalMs: 200,
      what: "the SQS queues of the pipelines exist",
    });
    pipelines.start();
    return pipelines;
  }

  start(): void {
    const { urls, history, clients } = this.options;
    const context = this.newContext();
    const shared = {
      flows: new Flows(urls, history, this.newClient(context)),
      scratch: this.scratch,
      isDraining: false,
    };
    const rounds = Array.from({ length: clients }, () => this.work(this.newClient(context), shared));
    this.shift = {
      context,
      shared,
      working: Promise.all([...rounds, this.count(this.newClient(context))]),
    };
  }

  /** Returns when every request has been recorded. */
  async stop(): Promise<void> {
    const { shift } = this;
    if (shift === undefined) return;
    this.shift = undefined;
    shift.context.stopping = true;
    await shift.working;
    await shift.shared.flows.close();
  }

  /** Stops adding work, and waits until the consumers have finished the rest. @throws at the deadline */
  async drain(url: string, deadlineMs: number): Promise<void> {
    if (this.shift !== undefined) this.shift.shared.isDraining = true;
    let left: string[] = [];
    const isDrained = async (): Promise<boolean> => {
      const places = Object.entries(await listWork(url));
      left = places.flatMap(([place, items]) => (items.length > 0 ? [`${items.length} in ${place}`] : []));
      return left.length === 0;
    };
    await eventually(isDrained, { deadlineMs, intervalMs: 300, what: () => `no item is left: ${left.join(", ")}` });
  }

  /**
   * Records every item that the cluster has. Call it only while the clients are stopped.
   *
   * @param backup when the backup was taken from which the cluster has just been restored
   * @throws if the node does not answer in time
   */
  async takeCensus(url: string, backup?: CensusRecord["backup"]): Promise<void> {
    const { history } = this.options;
    const from_us = history.nowUs();
    const list = async (): Promise<CensusRecord["places"]> => {
      const places = await listWork(url);
      for (const name of this.scratch.names) places[name] = await browse(url, name);
      this.nextToken = (await readTally(url)) + 1;
      places[TALLY] = Array.from({ length: this.nextToken - FIRST_TOKEN }, (_, i) => tallyItem(FIRST_TOKEN + i));
      return places;
    };
    const places = await eventually(list, { deadlineMs: CENSUS_MS, intervalMs: 200, what: "a census of all items" });
    history.add<CensusRecord>({ type: "census", ...(backup && { backup }), from_us, to_us: history.nowUs(), places });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private async work(client: TortureClient, shared: Shared): Promise<void> {
    while (!client.stopping) {
      await client.prng.pick(shared.isDraining ? consumers : [...producers, ...consumers])(client, shared);
      await client.think(THINK_MS);
    }
  }

  /** Raises a fence by one token at a time. Its value in a backup shows when the control group's state was captured. */
  private async count(client: TortureClient): Promise<void> {
    while (!client.stopping) {
      if ((await raiseTally(client, this.nextToken)).outcome !== "error") this.nextToken++;
      await client.think(THINK_MS);
    }
  }

  private newContext(): ClientContext {
    return { history: this.options.history, nodes: new NodeChoice(this.options.nodes), stopping: false };
  }

  private newClient(context: ClientContext): TortureClient {
    return new TortureClient(`p${++this.clients}`, new Prng(this.options.prng.uint32()), context);
  }
}

/** The items that still have a consumer, by place. */
async function listWork(url: string): Promise<Record<string, string[]>> {
  const places: Record<string, string[]> = {};
  for (const queue of MESSAGE_QUEUES) places[queue] = await browse(url, queue);
  places[LABELS] = await browseAtRest(url, [LABELS, DEAD_LABELS]);
  for (const prefix of [PLANT, DEPOT]) places[prefix] = await listJobs(url, prefix);
  return places;
}
