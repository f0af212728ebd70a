import type { Prng } from "../../core/kernel/prng.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { DeliveryId } from "../../core/queue/fields.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { Subscribe } from "../../core/queue/subscribe.ts";
import type { Settlement } from "../../core/queue/types.ts";
import { type CommandSource, QueueClient, simQueues } from "./queue-client.ts";
import { RequestNumbers } from "./request-numbers.ts";

/**
 * A worker with this many deliveries asks for no more, so that a resume, which lists them all, fits the smallest
 * `maxUncommittedBytes`.
 */
const CAPACITY = 8;
/**
 * `REPORTS` is the fraction of requests that repeat the worker's report. `DEAD_LETTERS` is the fraction of settlements
 * that dead-letter a message without a retry.
 */
const REPORTS = 0.2;
const DEAD_LETTERS = 0.1;

/**
 * Generates the commands of a client that numbers its changes (rule Q1) and runs one worker (rules U4, U5). It follows
 * the wire protocol, and so also sends sequences that the client library does not, such as a resume with credit.
 */
export class WorkerClient implements CommandSource {
  private readonly plain: QueueClient;
  private readonly queue: string;
  private readonly numbers: RequestNumbers;
  private epoch = 1;
  private mustResume = false;
  private isKnown = false;
  private readonly running: DeliveryId[] = [];
  private readonly unconfirmedAcks = new Set<DeliveryId>();

  constructor(
    readonly id: number,
    private readonly random: Prng,
  ) {
    this.plain = new QueueClient(id, random);
    this.numbers = new RequestNumbers(id, random);
    this.queue = simQueues[id % simQueues.length] ?? simQueues[0];
  }

  get requests(): number {
    return this.numbers.last;
  }

  next(): ShardCommand {
    const { random, queue, running, plain } = this;
    const retry = this.numbers.retry();
    if (retry !== undefined) return retry;
    const dice = random.next();
    if (dice < 0.45) return this.subscribe(random.int(running.length + 1), random.pick([0, 30, 400]));
    if (dice < 0.55 && running.length > 0) {
      const settlement: Settlement = random.chance(DEAD_LETTERS)
        ? { type: "deadLetter", reason: "" }
        : plain.settlement();
      const receipts = settlement.type === "extend" ? [...running] : running.splice(0, 1);
      return this.numbers.number({ type: "settle", queue, receipts, settlement });
    }
    return this.numbers.number(plain.publish(random.pick(simQueues)));
  }

  drain(): ShardCommand {
    return this.subscribe(this.running.length, 1_000, CAPACITY);
  }

  learn(command: ShardCommand, result: ShardResult): void {
    if (result.type === "error") return this.unanswered(command);
    if (command.type === "numbered") this.numbers.answered(command);
    if (command.type !== "subscribe" || (result.type !== "received" && result.type !== "partlyAcked")) return;
    for (const receipt of command.acks) this.unconfirmedAcks.delete(receipt);
    if (command.epoch < this.epoch) return;
    this.mustResume = false;
    this.isKnown ||= command.report !== undefined;
    for (const { message, attempt, nonce } of result.messages) this.running.push({ message, attempt, nonce });
  }

  unanswered(command: ShardCommand): void {
    if (command.type === "numbered") this.numbers.unanswered(command);
    else if (command.type === "subscribe" && command.epoch === this.epoch) {
      // A request that asked for no messages cannot have lost a delivery, so its epoch may continue.
      if (command.max > 0) this.epoch++;
      this.mustResume = true;
    }
  }

  /** @param finished how many of the running deliveries to ack */
  private subscribe(finished: number, waitMs: number, credit = 1 + this.random.int(3)): Subscribe {
    const { random, running, epoch } = this;
    const acks = running.splice(0, finished);
    const max = Math.max(0, Math.min(credit, CAPACITY - running.length - this.unconfirmedAcks.size));
    for (const receipt of acks) this.unconfirmedAcks.add(receipt);
    const receive = this.plain.receive(this.queue, waitMs, random.pick([300, 1_500, 5_000]));
    const report = { name: `worker ${this.id}`, capacity: CAPACITY, isStopping: false };
    const request: Subscribe = {
      ...receive,
      type: "subscribe",
      subscription: this.id,
      epoch,
      max,
      acks,
      held: undefined,
      report: !this.isKnown || random.chance(REPORTS) ? report : undefined,
    };
    if (!this.mustResume) return request;
    return { ...request, acks: [...this.unconfirmedAcks], held: [...running], max: random.pick([0, max]) };
  }
}
