/** The consumer commands: `queue receive`, `ack`, `nack` and `extend`. */
import { receiveBatch } from "../../../api/queues/messages.ts";
import { extendMessages, nackMessages } from "../../../api/queues/settlements.ts";
import type { Input, Output } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { exitCode } from "../../support/exit-code.ts";
import {
  defaultedFlag,
  fieldFlag,
  integerBetween,
  numberFlag,
  optionalFlag,
  secondsBetween,
  switchFlag,
} from "../../support/definition/flags.ts";
import { jsonLine, printExactly } from "../../support/streams/output.ts";
import { checkQueueName } from "../../support/cluster/unknown-queues.ts";
import { queueParameter } from "./queue-flags.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";

/** The default long-poll duration with --follow. */
const FOLLOW_WAIT_MS = 20_000;
const MAX_WAIT_SECONDS = 60;

const receiveFlags = {
  max: defaultedFlag("Maximum messages per request, up to 1000", "N", integerBetween("--max", 1, 1000), "1"),
  wait: optionalFlag(
    "Seconds to wait for the first message, up to 60 (default 0)",
    "SECONDS",
    secondsBetween("--wait", 0, MAX_WAIT_SECONDS),
  ),
  visibility: numberFlag(
    receiveBatch,
    "visibility",
    "Seconds until an unacked message is redelivered (default: queue setting)",
    "SECONDS",
  ),
  ack: switchFlag("Ack each message once it is printed"),
  follow: switchFlag("Keep receiving until SIGINT or SIGTERM"),
};

export const receiveCommand = clientCommand({
  brief: "Receive messages from a queue",
  details: [
    "Prints each message as one line on standard output, and the command that acks it on standard error. An " +
      "unacked message is redelivered after its visibility timeout. Messages that could not be printed are " +
      "requeued without counting the delivery.",
  ],
  json: "lines of {id, attempt, ack_token, data, …}",
  exitCodes: "0 received or stopped by a signal, 1 no messages or refused, 69 cluster unavailable",
  args: [queueParameter],
  flags: receiveFlags,
  async run(context, queue) {
    const receiver = new Receiver(context, queue);
    const stop = new AbortController();
    const end = context.signals.subscribe(() => stop.abort());
    try {
      await checkQueueName(context, queue, { expects: "awaited" });
      await receiver.run(stop.signal);
    } finally {
      end();
    }
    if (receiver.count > 0 || stop.signal.aborted) return;
    if (receiver.isOutputOpen) throw new CliError("empty", "nothing to receive");
    context.process.exitCode = exitCode.failure;
  },
});

class Receiver {
  /** The number of messages printed so far. */
  count = 0;
  /** False once standard output has been closed. */
  isOutputOpen = true;

  constructor(
    private readonly context: ClientContext<FlagValues<typeof receiveFlags>>,
    private readonly queue: string,
  ) {}

  async run(signal: AbortSignal): Promise<void> {
    do {
      const messages = await this.receive(signal);
      this.isOutputOpen = await this.print(messages, signal);
      if (!this.isOutputOpen) return;
    } while (this.context.flags.follow && !signal.aborted);
  }

  /** Aborting closes the connection, and the node requeues any messages it was about to deliver. */
  private async receive(signal: AbortSignal): Promise<readonly ReceivedMessage[]> {
    const { max, visibility, follow, wait = follow ? FOLLOW_WAIT_MS : 0 } = this.context.flags;
    const input = { queue: this.queue, max, wait: wait / 1000, visibility };
    try {
      // The messages of a lost reply are redelivered after their visibility timeout.
      return (await this.context.call("queues.receiveBatch", input, { repeatable: true, signal })).messages;
    } catch (error) {
      if (signal.aborted) return [];
      throw error;
    }
  }

  /** Prints the messages and, with --ack, acks them. @returns false if they could not be printed */
  private async print(messages: readonly ReceivedMessage[], signal: AbortSignal): Promise<boolean> {
    if (messages.length === 0) return true;
    if (signal.aborted) return this.requeue(messages);
    const { json, flags } = this.context;
    const lines = messages.map((message) => (json ? messageLine(message) : `${jsonLine(message.data)}\n`));
    printExactly(this.context, lines.join(""));
    // Ack only what was written out. Otherwise `receive --follow --ack | head -1` would ack the whole queue unread.
    if (!(await this.context.outputTaken(signal))) return this.requeue(messages);
    this.count += messages.length;
    if (flags.ack) await this.ack(messages);
    else if (!json) {
      const note = ({ id, attempt, ack_token: ackToken }: ReceivedMessage) =>
        `${id}, attempt ${attempt}: mufakat queue ack ${ackToken}\n`;
      this.context.process.stderr.write(messages.map(note).join(""));
    }
    return true;
  }

  private async ack(messages: readonly ReceivedMessage[]): Promise<void> {
    const input = { ack_tokens: messages.map((message) => message.ack_token) };
    const settled = await this.context.call("queues.ack", input, once());
    if (settled.status !== "partial") return;
    const missed = "results" in settled ? settled.results.filter((result) => result !== "acknowledged") : [];
    throw new CliError(
      "stale_attempt",
      `${missed.length} of ${messages.length} messages were printed but could not be acked (${missed[0]}): they may be redelivered.`,
    );
  }

  private async requeue(messages: readonly ReceivedMessage[]): Promise<false> {
    const input = { ack_tokens: messages.map((message) => message.ack_token), unstarted: true };
    await this.context.call("queues.nack", input, { repeatable: true });
    return false;
  }
}

type ReceivedMessage = Output<"queues.receiveBatch">["messages"][number];

/** Formats a message for `--json`: one line, with its payload as published. */
export function messageLine(message: Pick<ReceivedMessage, "data">): string {
  return `${jsonLine(message, { data: true })}\n`;
}

const tokenArguments = { brief: 'Ack token printed by "queue receive"', placeholder: "ACK_TOKEN", atLeast: 1 };

export const ackCommand = clientCommand({
  brief: "Acknowledge messages",
  details: ["Fails if any token is stale or unknown."],
  args: [tokenArguments],
  async run(context, ...tokens) {
    await settleAndPrint(context, "queues.ack", { ack_tokens: tokens });
  },
});

export const nackCommand = clientCommand({
  brief: "Return failed messages for redelivery",
  details: [
    'Prints "returned" for each message, or "dead_lettered" after its last attempt. Fails if any token is stale or unknown.',
  ],
  args: [tokenArguments],
  flags: {
    delay: numberFlag(nackMessages, "delay", "Seconds until redelivery (default: the queue's backoff)", "SECONDS"),
    reason: fieldFlag(nackMessages, "reason", "Failure reason to store with the message", "TEXT"),
    unstarted: switchFlag("Requeue immediately, without counting this delivery"),
    deadLetter: switchFlag("Dead-letter immediately, without further attempts"),
  },
  async run(context, ...tokens) {
    const { delay, reason, unstarted, deadLetter: dead_letter } = context.flags;
    await settleAndPrint(context, "queues.nack", { ack_tokens: tokens, delay, reason, unstarted, dead_letter });
  },
});

export const extendCommand = clientCommand({
  brief: "Extend the visibility timeout of messages",
  details: ["Fails if any token is stale or unknown."],
  args: [tokenArguments],
  flags: {
    visibility: numberFlag(
      extendMessages,
      "visibility",
      "New visibility timeout in seconds from now (default 30)",
      "SECONDS",
    ),
  },
  async run(context, ...tokens) {
    const { visibility } = context.flags;
    await settleAndPrint(context, "queues.extend", { ack_tokens: tokens, visibility });
  },
});

async function settleAndPrint<Name extends "queues.ack" | "queues.nack" | "queues.extend">(
  context: ClientContext,
  name: Name,
  input: Input<Name>,
): Promise<void> {
  const settled: { status: string; results?: readonly string[] } = await context.call(name, input, once());
  const { status, results = [] } = settled;
  if (status === "partial") {
    const [first] = results.filter((result) => result === "stale_attempt" || result === "unknown_receipt");
    const message = `some ack tokens were rejected: ${results.join(", ")} (in argument order).`;
    throw new CliError(first === "unknown_receipt" ? first : "stale_attempt", message, { details: { results } });
  }
  context.print(settled, `${results.join("\n")}\n`);
}
