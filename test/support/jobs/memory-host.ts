import { assert } from "../../../src/core/kernel/assert.ts";
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { StoreDependencies } from "../../../src/core/rows/dependencies.ts";

/** A host for a store outside of a shard. */
export function memoryHost(bounds: StoreDependencies["limits"] = limits): StoreDependencies {
  const pages = new Map<number, Uint8Array>();
  const load = (id: number): Uint8Array => pages.get(id) ?? (assert(false, "no such page") as never);
  const host = {
    limits: bounds,
    featureLevel: FEATURE_LEVEL,
    pageCounter: 0,
    pages: { put: (id: number, content: Uint8Array) => void pages.set(id, content) },
    store(content: Uint8Array): number {
      pages.set(++host.pageCounter, content);
      return host.pageCounter;
    },
    load,
    loadBodies: load,
    drop: (id: number) => void pages.delete(id),
    note() {},
  };
  return host;
}
