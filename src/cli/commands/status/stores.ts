/** The lines of `mufakat status` about stores: whose effects are blocked, and which use the most space. */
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

type Stores = Output<"stores.names">["stores"];

/** The members of the command's JSON. A list is null if the node cannot say. */
export interface StoreFindings {
  /** Absent if there is none. */
  readonly blocked_stores?: Stores | null;
  /** Present while memory or disk space is short. */
  readonly largest_stores?: Stores | null;
}

const PAGE = 1_000;

/** @param isShort whether a node lacks memory or disk space */
export async function queryStores(first: AnsweringNode | undefined, isShort: boolean): Promise<StoreFindings> {
  if (first === undefined || !canHaveStores(first.status) || !canListShards(first.status)) return {};
  const [blocked, all] = await Promise.all([list(first, true), isShort ? list(first, false) : undefined]);
  return {
    ...(blocked?.length !== 0 && { blocked_stores: blocked }),
    ...(all !== undefined && {
      largest_stores: all && all.toSorted((a, b) => b.bytes - a.bytes).slice(0, limits.maxLargestQueues),
    }),
  };
}

async function list({ node }: AnsweringNode, blocked: boolean): Promise<Stores | null> {
  try {
    const pages = await allPages((after) =>
      callNode(node, "stores.names", { blocked, after, limit: PAGE }, { timeoutMs: ANSWER_MS }),
    );
    return pages.flatMap(({ stores }) => stores);
  } catch (error) {
    // A token without access to stores has no store to ask about.
    return errorCode(error) === "forbidden" ? [] : null;
  }
}

export function largestStoresText({ largest_stores: stores = [] }: StoreFindings): string {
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

export function blockedStoresText({ blocked_stores: stores = [] }: StoreFindings): string {
  if (stores === null) return "whether a store has blocked effects is unknown: see `mufakat store ls --blocked`\n";
  const lines = stores
    .slice(0, limits.maxLargestQueues)
    .map(
      ({ store, blocked_effects: effects }) =>
        plain`store ${store} has ${effects} blocked effects, which their target refuses; to see why: mufakat store stats ${shellWord(store)}\n`,
    );
  const more = stores.length - lines.length;
  return lines.join("") + (more === 0 ? "" : `${more} more stores have blocked effects: mufakat store ls --blocked\n`);
}
