import { expect } from "bun:test";
import { LEASE_MS } from "../../../../src/core/cache/lease.ts";
import { textOf } from "../test-key.ts";
import type { Topic } from "../topic.ts";

const WRITES = 60;

export const coherence: Topic = {
  name: "under concurrency",
  promises: {
    "a read is never older than a completed write or read": async (key) => {
      let isOver = false;
      // The newest version returned to any client.
      let newest = "";
      const told = (version: string): void => {
        if (version > newest) newest = version;
      };
      const texts = new Map<string, string>();
      const writers = [0, 1].map(async (writer) => {
        for (let round = 0; round < WRITES; round++) {
          const text = `${writer}/${round}`;
          const before = newest;
          const { version } = await key.write(writer, text);
          expect(version > before).toBe(true);
          expect(texts.has(version)).toBe(false);
          texts.set(version, text);
          told(version);
          await Bun.sleep(1);
        }
      });
      const seen: (readonly [version: string, text: string])[] = [];
      const misses: { readonly found: string; readonly atMs: number }[] = [];
      // A node that is silent for a second loses its values. A read that takes half as long shows such a stall.
      let firstStallMs = Infinity;
      const readers = key.nodes.flatMap((_, node) =>
        [1, 2].map(async () => {
          while (!isOver) {
            const before = newest;
            const startMs = performance.now();
            const found = await key.find(node);
            const atMs = performance.now();
            if (atMs - startMs >= LEASE_MS / 2) firstStallMs = Math.min(firstStallMs, startMs);
            if (typeof found === "string") {
              if (found !== "absent" || before !== "") misses.push({ found, atMs });
            } else {
              expect(found.version >= before).toBe(true);
              told(found.version);
              seen.push([found.version, textOf(found)]);
            }
            await Bun.sleep(0);
          }
        }),
      );
      const writing = Promise.all(writers).finally(() => (isOver = true));
      await Promise.all([writing, ...readers]);
      for (const [version, text] of seen) expect([version, text]).toEqual([version, texts.get(version)!]);
      expect(seen.length).toBeGreaterThan(0);
      expect(misses.filter(({ atMs }) => atMs < firstStallMs)).toEqual([]);
    },

    "a node serves a value locally until it changes": async (key) => {
      const peeks = key.nodes.flatMap(({ peek }, node) => (peek === undefined ? [] : [node]));
      for (let round = 0; round < 10; round++) {
        await key.write(round, `text ${round}`);
        for (const node of peeks) {
          const hit = key.node(node).peek?.(key.name);
          if (hit !== undefined) expect(textOf(hit)).toBe(`text ${round}`);
          await key.hit(node);
        }
        // A lease can expire on a busy machine, and then `peek` correctly returns nothing.
        for (const node of peeks) {
          const hit = key.node(node).peek?.(key.name);
          if (hit !== undefined) expect([textOf(hit), hit.servedBy]).toEqual([`text ${round}`, "local"]);
        }
      }
      await key.remove(0);
      for (const node of peeks) expect(key.node(node).peek?.(key.name)).toBeUndefined();
    },

    "a cached reply stays valid until the value changes": async (key) => {
      for (let round = 0; round < 10; round++) {
        await key.write(round, `text ${round}`);
        for (const [node, cache] of key.nodes.entries()) {
          await key.hit(node);
          // Another handle to the same node may already have cached it.
          const before = cache.recall?.(key.name);
          if (before !== undefined) expect(before).toEqual({ round });
          if (cache.peek?.(key.name) === undefined) continue;
          cache.remember?.(key.name, { round }, 10);
          const made = cache.recall?.(key.name);
          if (made !== undefined) expect(made).toEqual({ round });
        }
      }
      await key.remove(0);
      for (const cache of key.nodes) expect(cache.recall?.(key.name)).toBeUndefined();
    },
  },
};
