/** The lines of `mufakat status` about the largest queues and topics, while memory or disk space is short. */
import { shellWord } from "../../../api/text/shell-word.ts";
import type { Output } from "../../../library/client/operations.ts";
import { callNode, type NodeTarget } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { AnsweringNode } from "../../support/cluster/choose-node.ts";
import { plain } from "../../support/streams/output.ts";

export type LargestQueues = Output<"queues.largest">["queues"];

const TIMEOUT_MS = 5_000;
export const MIB = 2 ** 20;

/** The largest queues, or null if the node cannot list them, because it lacks a shard or the token is restricted. */
export function queryLargest(node: NodeTarget): Promise<LargestQueues | null> {
  return callNode(node, "queues.largest", {}, { timeoutMs: TIMEOUT_MS }).then(
    ({ queues }) => queues,
    () => null,
  );
}

/** A listing waits for every shard, even one without a leader. */
export function canListShards({ groups }: Pick<AnsweringNode["status"], "groups">): boolean {
  return groups.every(({ leader, in_sync: inSync }) => leader !== null && inSync !== undefined);
}

export function largestText(queues: LargestQueues | null | undefined): string {
  if (queues === null) return "the largest queues are unknown: see `mufakat queue ls` and `mufakat jobs ls`\n";
  const lines = (queues ?? [])
    .filter(({ bytes }) => bytes >= MIB)
    .map((each) => plain`  ${each.queue}: ${Math.round(each.bytes / MIB)} MiB, ${remedyOf(each)}\n`);
  return lines.length === 0 ? "" : `these queues hold the most space:\n${lines.join("")}`;
}

/**
 * The lines about the largest topics. A failed query is ignored: the node then either keeps its queues in Redis, or has
 * a problem that the line about queues already shows.
 */
export async function largestTopicsText({ node }: AnsweringNode): Promise<string> {
  const listing = { largest: true, limit: limits.maxLargestQueues };
  const { topics } = await callNode(node, "topics.list", listing, { timeoutMs: TIMEOUT_MS }).catch(() => ({
    topics: [],
  }));
  const lines = topics
    .filter(({ bytes }) => bytes >= MIB)
    .map(({ topic, bytes, backlog_bytes: backlogBytes }) => {
      const remedy =
        2 * backlogBytes > bytes
          ? `mostly a subscription's backlog; to see whose: mufakat topic stats ${shellWord(topic)}`
          : `mostly events for listeners; to keep fewer: mufakat topic configure ${shellWord(topic)} --max-bytes ${MIB}`;
      return plain`  ${topic}: ${Math.round(bytes / MIB)} MiB, ${remedy}\n`;
    });
  return lines.length === 0 ? "" : `these topics hold the most space:\n${lines.join("")}`;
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
