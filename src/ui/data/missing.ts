/**
 * Tells a mistyped name from an empty queue, topic or store. Each of those exists from its first use, so the nodes
 * answer for any name.
 */
import { mistypedName } from "../../api/text/spelling.ts";
import type { Caller } from "../../library/client/caller.ts";
import { HISTORY_READ } from "./feed.ts";
import type { View } from "./live.ts";
import { isGranted } from "./rights.ts";
import { whyNoStores } from "./stores.ts";
import { whyNoTopics } from "./topics.ts";

export type NamedPage = "jobs" | "queues" | "topics" | "stores";

export interface Suggestion {
  readonly page: NamedPage;
  readonly name: string;
}

interface Kind {
  readonly noun: string;
  /** Asks one shard. A listing needs all of them, so it is read only for a name that seems unused. */
  isInUse(caller: Caller, name: string): Promise<boolean>;
  list(caller: Caller, page: { prefix: string; limit: number }): Promise<string[]>;
}

/** How many names are searched for a suggestion. */
const SEARCHED_NAMES = 1_000;

export const KINDS: Readonly<Record<NamedPage, Kind>> = {
  jobs: {
    noun: "job queue",
    isInUse: async (caller, queue) => (await caller.call("jobs.stats", { queue }, HISTORY_READ)).exists,
    list: async (caller, page) => (await caller.call("jobs.list", page, HISTORY_READ)).queues.map(({ queue }) => queue),
  },
  queues: {
    noun: "message queue",
    async isInUse(caller, queue) {
      const { published, receivers } = await caller.call("queues.stats", { queue }, HISTORY_READ);
      return Boolean(published || receivers);
    },
    list: async (caller, page) =>
      (await caller.call("queues.list", page, HISTORY_READ)).queues.map(({ queue }) => queue),
  },
  topics: {
    noun: "topic",
    isInUse: async (caller, topic) => (await caller.call("topics.stats", { topic }, HISTORY_READ)).published > 0,
    list: async (caller, page) =>
      (await caller.call("topics.list", page, HISTORY_READ)).topics.map(({ topic }) => topic),
  },
  stores: {
    noun: "store",
    isInUse: async (caller, store) => (await caller.call("stores.stats", { store }, HISTORY_READ)).keys > 0,
    list: async (caller, page) =>
      (await caller.call("stores.names", page, HISTORY_READ)).stores.map(({ store }) => store),
  },
};

/** @returns null if the name exists or the token may not know, and otherwise what the user may have meant */
export async function findMissing(view: View, page: NamedPage, name: string): Promise<readonly Suggestion[] | null> {
  const { caller } = view;
  const exact = async (kind: NamedPage): Promise<Suggestion[]> => {
    const key = keyOf(kind, name);
    const [first] = mayRead(view, kind, key) ? await KINDS[kind].list(caller, { prefix: key, limit: 1 }) : [];
    return first === key ? [{ page: kind, name: key }] : [];
  };
  if (!mayRead(view, page, keyOf(page, name)) || (await KINDS[page].isInUse(caller, name))) return null;
  if ((await exact(page)).length > 0) return null;
  const others = (Object.keys(KINDS) as NamedPage[]).filter((kind) => kind !== page);
  const namesakes = await Promise.all(others.map((kind) => exact(kind).catch(() => [])));
  // A prefix that all job queues share would make unrelated names look alike.
  const bare = (key: string): string => (page === "jobs" ? key.slice(key.lastIndexOf(":") + 1) : key);
  const names = await KINDS[page].list(caller, { prefix: "", limit: SEARCHED_NAMES });
  const meant = mistypedName(bare(name), names.map(bare));
  const similar = names.find((each) => bare(each) === meant);
  return [...namesakes.flat(), ...(similar === undefined ? [] : [{ page, name: similar }])];
}

/** A job queue's name has a prefix, which is `bull` unless it is given. */
function keyOf(page: NamedPage, name: string): string {
  return page === "jobs" && !name.includes(":") ? `bull:${name}` : name;
}

function mayRead(view: View, page: NamedPage, name: string): boolean {
  if (page === "topics") return whyNoTopics(view, name) === undefined;
  if (page === "stores") return whyNoStores(view, name) === undefined;
  return isGranted(view.token, page, name) && !(page === "jobs" && view.hasQueuesInRedis);
}
