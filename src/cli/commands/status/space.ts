/** The lines of `mufakat status` that say which queues hold the space, while memory or a disk is short. */
import { shellWord } from "../../../api/text/shell-word.ts";
import type { Output } from "../../../library/client/operations.ts";
import { callNode, type NodeTarget } from "../../../node/server/outgoing/node-client.ts";
import { plain } from "../../support/streams/output.ts";

export type LargestQueues = Output<"queues.largest">["queues"];

const TIMEOUT_MS = 5_000;
const MIB = 2 ** 20;

/** Returns null if the node does not tell: it runs an earlier release, lacks a shard, or the token is restricted. */
export function queryLargest(node: NodeTarget): Promise<LargestQueues | null> {
  return callNode(node, "queues.largest", {}, { timeoutMs: TIMEOUT_MS }).then(
    ({ queues }) => queues,
    () => null,
  );
}

export function largestText(queues: LargestQueues | null | undefined): string {
  if (queues === null) return "the largest queues are unknown: see `mufakat queue ls` and `mufakat jobs ls`\n";
  const lines = (queues ?? [])
    .filter(({ bytes }) => bytes >= MIB)
    .map((each) => plain`  ${each.queue}: ${Math.round(each.bytes / MIB)} MiB, ${remedyOf(each)}\n`);
  return lines.length === 0 ? "" : `these queues hold the most space:\n${lines.join("")}`;
}

function remedyOf({ queue, kind, mostly }: LargestQueues[number]): string {
  const name = shellWord(queue);
  if (kind === "messages") {
    if (mostly === "dead") return `mostly dead letters; to delete them: mufakat queue purge ${name} --dead`;
    return `mostly waiting messages; to delete them: mufakat queue purge ${name}`;
  }
  if (mostly === "events") return `mostly job events; to delete them: mufakat jobs purge ${name} --events`;
  if (mostly === "active") return "mostly running jobs";
  const state = mostly === "prioritized" ? "waiting" : mostly;
  return `mostly ${state} jobs; to delete them: mufakat jobs purge ${name} --state ${state}`;
}
