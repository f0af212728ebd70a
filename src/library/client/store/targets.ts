/** Finds out what the arguments of a transaction's `publish`, `add` and `ack` refer to. */
import { MufakatError } from "../errors.ts";
import { type JobOptions, jobOptions } from "../job-queue/job-options.ts";
import { readOptions } from "../options.ts";
import { pushHeaders } from "../push/headers.ts";
import { readNumber, readText, wrongValue } from "../values.ts";

type Members = Readonly<Record<string, unknown>>;

/** The brand of the backend of `mufakat/bullmq`, which the client must not import. */
const JOB_BACKEND = Symbol.for("mufakat.JobBackend");

function membersOf(given: unknown): Members {
  return typeof given === "object" && given !== null ? (given as Members) : {};
}

export function readPublishTarget(given: unknown): { readonly kind: "queue" | "topic"; readonly name: string } {
  if (typeof given === "string") return { kind: "queue", name: given };
  const target = membersOf(given);
  if ("work" in target) return { kind: "queue", name: readText(target["name"], "The queue's name") };
  if ("subscribe" in target) return { kind: "topic", name: readText(target["name"], "The topic's name") };
  if ("add" in target) throw new MufakatError("bad_request", "A job queue takes jobs: use add instead of publish.");
  throw wrongValue("The target", "cluster.queue(name), cluster.topic(name) or a queue's name", given);
}

/** The part of a BullMQ `Queue` that a transaction uses. */
export interface BullmqQueue {
  readonly qualifiedName: string;
  readonly defaultJobOptions: object;
  getBackend(): object;
}

/** @returns the queue's name, and the options that its jobs have by default */
export function readJobQueue(given: unknown): { readonly queue: string; readonly defaults?: JobOptions } {
  if (typeof given === "string") return { queue: given };
  const target = membersOf(given);
  if ("addBatch" in target) return { queue: readText(target["name"], "The job queue's name") };
  if ("defaultJobOptions" in target) {
    const bullmq = given as BullmqQueue;
    if (JOB_BACKEND in bullmq.getBackend()) return { queue: bullmq.qualifiedName, defaults: defaultsOf(bullmq) };
    throw new MufakatError("bad_request", "The BullMQ Queue keeps its jobs elsewhere. It needs `backend(cluster)`.");
  }
  if ("publish" in target) {
    throw new MufakatError("bad_request", "Only a job queue takes jobs: use publish instead of add.");
  }
  throw wrongValue("The job queue", "cluster.jobQueue(name), a BullMQ Queue or a job queue's name", given);
}

/** Converts BullMQ's names and units. An option without a counterpart is refused, and not silently dropped. */
function defaultsOf({ defaultJobOptions }: BullmqQueue): JobOptions {
  const name = "The Queue's defaultJobOptions, in a transaction,";
  const { delay, backoff, removeOnComplete, removeOnFail, ...same } = readOptions(name, defaultJobOptions as Members, {
    attempts: readNumber,
    priority: readNumber,
    delay: readNumber,
    backoff(value: unknown) {
      const { delay: delayMs, ...others } = typeof value === "object" ? membersOf(value) : { delay: value };
      return { ...others, delayMs };
    },
    removeOnComplete: retentionOf,
    removeOnFail: retentionOf,
  });
  return readOptions(
    name,
    { ...same, delayMs: delay, backoff, removeOnComplete, removeOnFail } as JobOptions,
    jobOptions,
  );
}

function retentionOf(value: unknown, name: string): unknown {
  if (typeof value !== "object") return value;
  const { age, ...others } = membersOf(value);
  return { ...others, ageMs: age === undefined ? age : 1000 * readNumber(age, `${name}.age`) };
}

export function readAckToken(given: unknown): string {
  const { ackToken, ack_token: received, headers } = membersOf(given);
  const isRequest = typeof (headers as Partial<Headers> | undefined)?.get === "function";
  const pushed = isRequest ? ((headers as Headers).get(pushHeaders.ackToken) ?? "") : undefined;
  const token = typeof given === "string" ? given : (ackToken ?? received ?? pushed);
  if (typeof token !== "string") {
    if ("queueQualifiedName" in membersOf(given)) {
      throw new MufakatError(
        "bad_request",
        "A transaction cannot ack a BullMQ job. Give it the job's id as its dedupeId.",
      );
    }
    throw wrongValue(
      "The delivery",
      "the delivery that the handler gets after the data, a received message or an ack token",
      given,
    );
  }
  if (token !== "") return token;
  const message = `The ack token is empty. A webhook gets it in the header ${pushHeaders.ackToken}, which a proxy must pass on.`;
  throw new MufakatError("bad_request", message);
}
