import { describe, expect, test } from "bun:test";
import type { CacheHit } from "../../../src/node/engine/cache/cache-backend.ts";
import { MemoryCache } from "../../support/cache/memory-cache.ts";
import type { TestedCache } from "./subject.ts";
import { TestKey } from "./test-key.ts";
import type { Topic } from "./topic.ts";
import { topics } from "./topics.ts";
import { coherence } from "./topics/coherence.ts";
import { lives } from "./topics/lives.ts";
import { values } from "./topics/values.ts";
import { versions } from "./topics/versions.ts";

/** Faults planted in the second of two nodes, with the topics that must detect each. */
const broken: readonly {
  readonly name: string;
  readonly caughtBy: readonly Topic[];
  readonly changes: (right: MemoryCache) => Partial<TestedCache>;
}[] = [
  {
    name: "serves one stale read after another node's write",
    caughtBy: [values, versions, coherence],
    changes: (right) => {
      const had = new Map<string, CacheHit>();
      return {
        read: async (key) => {
          const found = await right.read(key);
          const before = had.get(key);
          if (typeof found === "string") return found;
          had.set(key, found);
          return before ?? found;
        },
      };
    },
  },
  {
    name: "keeps a copy after a delete",
    caughtBy: [values],
    changes: (right) => ({ remove: async (key) => typeof (await right.read(key)) !== "string" }),
  },
  {
    name: "deletes the value on invalidation",
    caughtBy: [values],
    changes: (right) => ({ invalidate: (key) => right.remove(key) }),
  },
  {
    name: "forgets the content type",
    caughtBy: [values],
    changes: (right) => ({
      read: async (key) => {
        const found = await right.read(key);
        return typeof found === "string" ? found : { ...found, value: { ...found.value, contentType: "text/plain" } };
      },
    }),
  },
  {
    name: "ignores write conditions",
    caughtBy: [versions],
    changes: (right) => ({ write: (key, value, options) => right.write(key, value, { ttlMs: options?.ttlMs }) }),
  },
  {
    name: "ignores TTLs",
    caughtBy: [lives],
    changes: (right) => ({
      write: (key, value, options) => right.write(key, value, { condition: options?.condition }),
    }),
  },
  {
    name: "returns a deleted value from peek",
    caughtBy: [coherence],
    changes: (right) => {
      const had = new Map<string, CacheHit>();
      return {
        peek: (key) => {
          const found = right.peek(key) ?? had.get(key);
          if (found !== undefined) had.set(key, found);
          return found;
        },
      };
    },
  },
  {
    name: "keeps the cached reply of an older value",
    caughtBy: [coherence],
    changes: () => {
      const made = new Map<string, object>();
      return { recall: (key) => made.get(key), remember: (key, thing) => void (made.has(key) || made.set(key, thing)) };
    },
  },
];

/** Short, because these waits are expected to time out. */
const SHORT_TIMEOUT_MS = 1_500;

async function brokenPromises(topic: Topic, nodes: readonly TestedCache[]): Promise<string[]> {
  const proofs = Object.entries(topic.promises).map(async ([promise, prove]) => {
    try {
      await prove(new TestKey(nodes, `${topic.name} ${promise}`, SHORT_TIMEOUT_MS));
      return [];
    } catch {
      return [promise];
    }
  });
  return (await Promise.all(proofs)).flat();
}

/** A correct node, and the same cache with some methods overridden. */
function twoNodes(changes: (right: MemoryCache) => Partial<TestedCache>): TestedCache[] {
  const right = new MemoryCache();
  const own: TestedCache = {
    peek: (key) => right.peek(key),
    recall: (key) => right.recall(key),
    remember: (key, made) => right.remember(key, made),
    read: (key) => right.read(key),
    write: (key, value, options) => right.write(key, value, options),
    remove: (key, options) => right.remove(key, options),
    invalidate: (key) => right.invalidate(key),
  };
  return [right, { ...own, ...changes(right) }];
}

describe("the suite catches a node that", () => {
  for (const { name, caughtBy, changes } of broken) {
    test.concurrent(name, async () => {
      const found = await Promise.all(caughtBy.map((topic) => brokenPromises(topic, twoNodes(changes))));
      expect(caughtBy.filter((_, i) => found[i]?.length === 0).map((topic) => topic.name)).toEqual([]);
    });
  }
});

// Rule C1.
test("the suite passes on a correct node", async () => {
  const found = await Promise.all(
    topics.map((topic) =>
      brokenPromises(
        topic,
        twoNodes(() => ({})),
      ),
    ),
  );
  expect(found.flat()).toEqual([]);
});

test("every topic catches at least one fault", () => {
  const catching = new Set(broken.flatMap(({ caughtBy }) => caughtBy));
  expect(topics.filter((topic) => !catching.has(topic)).map(({ name }) => name)).toEqual([]);
});
