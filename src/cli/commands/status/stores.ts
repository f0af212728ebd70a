/** The lines of `mufakat status` about the largest stores, while memory or disk space is short. */
import { shellWord } from "../../../api/text/shell-word.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { errorCode } from "../../../core/kernel/thrown.ts";
import type { Output } from "../../../library/client/operations.ts";
import { callNode } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { ANSWER_MS, type AnsweringNode } from "../../support/cluster/choose-node.ts";
import { allPages } from "../../support/cluster/cluster-client.ts";
import { canHaveStores } from "../../support/cluster/queue-replicas.ts";
import { plain } from "../../support/streams/output.ts";
import { canListShards, MIB } from "./space.ts";

export type Stores = Output<"stores.names">["stores"];

const PAGE = 1_000;

/** @returns undefined if the cluster has no stores to list, and null if the node cannot list them */
export async function queryLargestStores({ node, status }: AnsweringNode): Promise<Stores | null | undefined> {
  if (!canHaveStores(status) || !canListShards(status)) return undefined;
  try {
    const pages = await allPages((after) =>
      callNode(node, "stores.names", { after, limit: PAGE }, { timeoutMs: ANSWER_MS }),
    );
    return pages
      .flatMap(({ stores }) => stores)
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, limits.maxLargestQueues);
  } catch (error) {
    // A token without access to stores has no store to ask about.
    return errorCode(error) === "forbidden" ? [] : null;
  }
}

export function largestStoresText(stores: Stores | null = []): string {
  if (stores === null) return "the largest stores are unknown: see `mufakat store ls`\n";
  const lines = stores
    .filter(({ bytes }) => bytes >= MIB)
    .map(({ store, bytes, keys, dedupe_ids: ids }) => {
      const remedy =
        ids > keys
          ? `mostly ${ids} dedupe ids; to keep fewer, shorten the dedupe window of its transactions`
          : `${keys} keys; to see them: mufakat store keys ${shellWord(store)} --limit 100`;
      return plain`  ${store}: ${Math.round(bytes / MIB)} MiB, ${remedy}\n`;
    });
  return lines.length === 0 ? "" : `these stores hold the most space:\n${lines.join("")}`;
}
