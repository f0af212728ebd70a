import { shownName } from "../../../api/names.ts";
import { readTopic } from "../../../api/topics.ts";
import { limits } from "../../../library/client/api/limits.ts";
import type { Output } from "../../../library/client/operations.ts";
import { CliError } from "../../support/cli-error.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import { type FlagValues, warningLine } from "../../support/definition/command.ts";
import { fieldFlag, integerBetween, optionalFlag, switchFlag } from "../../support/definition/flags.ts";
import { exitCode } from "../../support/exit-code.ts";
import { pause } from "../../support/pause.ts";
import { jsonLine, plain, printExactly } from "../../support/streams/output.ts";
import { callTopics, keysFlag, topicParameter } from "./requests.ts";

/** The pause after a read has failed with all its retries. */
const PAUSE_MS = 1_000;
const MAX_COUNT = 999_999_999;

const listenFlags = {
  after: fieldFlag(
    readTopic.input,
    "after",
    'Continue after this position, or "start" for all kept events (default: only new events)',
    "POSITION",
  ),
  keys: keysFlag,
  count: optionalFlag("Exit after this many events", "N", integerBetween("--count", 1, MAX_COUNT)),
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
  exitCodes: "0 stopped by a signal, --count or a closed pipe, 1 refused or a gap, 69 cluster unavailable at the start",
  args: [topicParameter],
  flags: listenFlags,
  async run(context, topic) {
    const stop = new AbortController();
    const end = context.signals.subscribe(() => stop.abort());
    try {
      await listen(context, topic, stop.signal);
    } catch (error) {
      if (!stop.signal.aborted) throw error;
    } finally {
      end();
    }
  },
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
    if (page.gap) passGap(context, topic, position);
    const events = page.events.slice(0, remaining);
    const lines = events.map((event) => (context.json ? jsonLine(event, { data: true }) : jsonLine(event.data)));
    if (lines.length > 0) printExactly(context, `${lines.join("\n")}\n`);
    remaining -= events.length;
    if (!(await context.outputTaken(signal)) || remaining === 0) return;
    position = page.next;
  }
}

/** Retries through any outage. @throws {CliError} if the read is refused or the signal aborts */
async function readAfter(context: ListenContext, topic: string, after: number, signal: AbortSignal): Promise<Page> {
  const input = { topic, key: context.flags.keys, after, wait: limits.maxListenStepMs / 1000 };
  for (let failures = 0; ; failures++) {
    try {
      return await callTopics(context, "topics.read", input, { signal });
    } catch (error) {
      if (signal.aborted || !(error instanceof CliError)) throw error;
      // After a failover, the remaining nodes may have no room for all listeners at once.
      if (error.exitCode !== exitCode.unavailable && error.code !== "limit") throw error;
      // Write directly, because `context.warn` prints each sentence only once and would hide a second outage.
      if (failures === 0 && !context.json) {
        context.process.stderr.write(warningLine(`waiting for the cluster: ${error.message}`));
      }
      await pause(PAUSE_MS, signal);
    }
  }
}

/**
 * Unlike other warnings, that of a gap also appears with `--json`, because scripts need it too.
 *
 * @throws {CliError} without `--skip-gaps`
 */
function passGap({ flags, json, process }: ListenContext, topic: string, after: number): void {
  const sentence =
    `events of ${shownName(topic)} may be missing after position ${after}: ` +
    "the topic has dropped them, or the cluster was restored.";
  if (!flags.skipGaps) {
    const remedy = `To go on without them, pass --after ${after} --skip-gaps.`;
    throw new CliError("refused", `${sentence} ${remedy}`, { details: { gap: { after } } });
  }
  process.stderr.write(json ? `${jsonLine({ gap: { after } })}\n` : warningLine(sentence));
}
