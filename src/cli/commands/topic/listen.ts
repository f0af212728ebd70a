import { shownName } from "../../../api/names.ts";
import { readTopic } from "../../../api/topics.ts";
import { limits } from "../../../library/client/api/limits.ts";
import type { Output } from "../../../library/client/operations.ts";
import { waitingRead } from "../../../library/client/shared-reads.ts";
import {
  countFlag,
  LISTENING_EXIT_CODES,
  passGap,
  throughOutages,
  untilStopped,
} from "../../support/cluster/listening.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printExactly } from "../../support/streams/output.ts";
import { callTopics, keysFlag, topicParameter } from "./requests.ts";

const listenFlags = {
  after: fieldFlag(
    readTopic,
    "after",
    'Continue after this position, or "start" for all kept events (default: only new events)',
    "POSITION",
  ),
  keys: keysFlag,
  count: countFlag("Exit after this many events"),
  skipGaps: switchFlag("Go on where events may be missing, and report that on standard error"),
};

type ListenContext = ClientContext<FlagValues<typeof listenFlags>>;
type Page = Output<"topics.read">;

export const listenCommand = clientCommand({
  brief: "Print a topic's events as they arrive",
  details: [
    "Prints each event as one line, once and in order, until SIGINT, SIGTERM or --count. Once it has started, it " +
      "outlasts failovers and outages.",
    "Where events may be missing, it fails. With --skip-gaps it goes on, and with --json that report is " +
      '{"gap":{"after":POSITION}}.',
  ],
  json: "lines of {position, key, published_at_ms, data}",
  exitCodes: LISTENING_EXIT_CODES,
  args: [topicParameter],
  flags: listenFlags,
  run: (context, topic) => untilStopped(context, (signal) => listen(context, topic, signal)),
});

/**
 * Each read continues at the previous reply's `next` cursor, so a retry on any node neither skips nor repeats events
 * (rule E2).
 */
async function listen(context: ListenContext, topic: string, signal: AbortSignal): Promise<void> {
  const { after: given, keys: key, count = Infinity } = context.flags;
  const after = given === undefined || given === "start" ? given : Number(given);
  let page = await callTopics(context, "topics.read", { topic, key, after }, { signal });
  let position = typeof after === "number" ? after : (page.events[0]?.position ?? page.next + 1) - 1;
  if (!context.json) context.process.stderr.write(plain`listening to ${topic} after position ${position}\n`);
  for (let remaining = count; ; page = await readAfter(context, topic, position, signal)) {
    if (page.gap) passGap(context, gapText(topic, position), position);
    const events = page.events.slice(0, remaining);
    const lines = events.map((event) => (context.json ? jsonLine(event, { data: true }) : jsonLine(event.data)));
    if (lines.length > 0) printExactly(context, `${lines.join("\n")}\n`);
    remaining -= events.length;
    if (!(await context.outputTaken(signal)) || remaining === 0) return;
    position = page.next;
  }
}

function readAfter(context: ListenContext, topic: string, after: number, signal: AbortSignal): Promise<Page> {
  const input = { topic, key: context.flags.keys, after, wait: limits.maxListenStepMs / 1000 };
  return throughOutages(context, signal, () => callTopics(context, "topics.read", input, waitingRead(signal)));
}

function gapText(topic: string, after: number): string {
  return (
    `events of ${shownName(topic)} may be missing after position ${after}: ` +
    "the topic has dropped them, or the cluster was restored."
  );
}
