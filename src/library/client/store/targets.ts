/** Finds out what the arguments of a transaction's `publish`, `add` and `ack` refer to. */
import { MufakatError } from "../errors.ts";
import { pushHeaders } from "../push/headers.ts";
import { readText, wrongValue } from "../values.ts";

type Members = Readonly<Record<string, unknown>>;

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

export function readJobQueue(given: unknown): string {
  if (typeof given === "string") return given;
  const target = membersOf(given);
  if ("addBatch" in target) return readText(target["name"], "The job queue's name");
  if ("publish" in target)
    throw new MufakatError("bad_request", "Only a job queue takes jobs: use publish instead of add.");
  throw wrongValue("The job queue", "cluster.jobQueue(name) or a job queue's name", given);
}

export function readAckToken(given: unknown): string {
  const { ackToken, ack_token: received, headers } = membersOf(given);
  const isRequest = typeof (headers as Partial<Headers> | undefined)?.get === "function";
  const pushed = isRequest ? ((headers as Headers).get(pushHeaders.ackToken) ?? "") : undefined;
  const token = typeof given === "string" ? given : (ackToken ?? received ?? pushed);
  if (typeof token !== "string") {
    throw wrongValue(
      "The delivery",
      "the job that the handler gets after the data, a received message or an ack token",
      given,
    );
  }
  if (token !== "") return token;
  const message = `The ack token is empty. A webhook gets it in the header ${pushHeaders.ackToken}, which a proxy must pass on.`;
  throw new MufakatError("bad_request", message);
}
