/** Rule C10 on seeded runs. The real client talks to a model of the cache, which delays, loses and repeats. */
import { describe, expect, test } from "bun:test";
import { errorCodes, type ErrorCode } from "../../../../src/api/errors.ts";
import { versionOf } from "../../../../src/core/cache/version.ts";
import { sleep } from "../../../../src/library/client/clock.ts";
import { connectionError, refusalError } from "../../../../src/library/client/errors.ts";
import { connect, type RawJson, type Transport } from "../../../../src/library/client/index.ts";
import { Cells } from "../../../../src/library/client/namespace/cells.ts";
import { Stamps } from "../../../../src/library/client/namespace/stamps.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { type Patch, patch } from "../../../planted/patch.ts";
import { Timeline } from "../../../simulation/client-locks/timeline.ts";
import { type ShopEvent, TaggedShop, type Versions } from "../../../support/cache/tagged-shop.ts";
import { checkTags } from "../../../torture/checks/tags.ts";
import type { TagRecord } from "../../../torture/history.ts";
import { plant as trustingStamps } from "../../../torture/plants/clients/trusting-stamps.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";

interface Request {
  readonly key: string;
  readonly data?: RawJson;
  readonly ttl?: number;
  readonly lease?: number;
  readonly if_version?: string;
  readonly fill_token?: string;
  readonly operations?: readonly (Request & { readonly op: string })[];
}

/** Rules C1 and C6 and nothing more: each operation is atomic, versions rise, and any key can vanish. */
class ModelCache {
  readonly lines = new Map<string, { data?: RawJson; token?: string; version: string; endMs: number }>();
  private writes = 0;

  constructor(private readonly clock: Timeline) {}

  /** @returns the reply, or an error code */
  run(name: string, { key, data, ttl, lease, if_version, fill_token, operations = [] }: Request): object | ErrorCode {
    if ((this.lines.get(key)?.endMs ?? Infinity) <= this.clock.nowMs) this.lines.delete(key);
    const line = this.lines.get(key);
    const found = line?.data && { status: "found", key, data: line.data, version: line.version };
    if (if_version !== undefined && if_version !== (found?.version ?? "none")) return "version_mismatch";
    if (fill_token !== undefined && fill_token !== line?.token) return "stale_token";
    switch (name) {
      case "cache.read":
        return found ?? "absent";
      case "cache.write":
      case "cache.completeFill":
        return { status: "data updated", version: this.write(key, { data }, ttl) };
      case "cache.delete":
      case "cache.cancelFill":
        return { status: this.lines.delete(key) && found ? "deleted" : "absent" };
      case "cache.extendFill":
        return { version: this.write(key, { token: fill_token }, lease) };
      case "cache.beginFill": {
        if (line !== undefined) return found ?? { status: "loading", fill_id: line.token };
        const token = `fill${this.writes}`;
        this.write(key, { token }, lease);
        return { status: "granted", fill_token: token };
      }
      case "cache.batch": {
        const results = operations.map((step) => this.run(step.op === "get" ? "cache.read" : "cache.write", step));
        return {
          results: results.map((code) => (typeof code === "string" ? { status: "failed", error: { code } } : code)),
        };
      }
      default:
        return {};
    }
  }

  private write(key: string, content: object, seconds = Infinity): string {
    const version = versionOf({ epoch: 1, number: 1 }, ++this.writes);
    this.lines.set(key, { ...content, version, endMs: this.clock.nowMs + seconds * 1000 });
    return version;
  }
}

async function simulate(seed: number): Promise<TagRecord[]> {
  const prng = new Prng(seed);
  const clock = new Timeline(prng);
  const cache = new ModelCache(clock);
  const lossRate = prng.pick([0, 0.005, 0.03]);
  const delayMs = (): number => prng.next() * (prng.chance(0.05) ? 200 : 4);
  const transport: Transport = async (url) => ({
    view: { cluster_id: "ours", node_id: "a", members: [], groups: [{ leader: "a", term: 1 }] },
    close() {},
    send({ name, input, resolve, reject }) {
      // A request that the client has given up still runs.
      clock.outside(delayMs(), () => {
        if (cache.lines.size > 0 && prng.chance(lossRate)) cache.lines.delete(prng.pick([...cache.lines.keys()]));
        const reply = cache.run(name, input as unknown as Request);
        clock.outside(delayMs(), () => {
          if (prng.chance(lossRate)) reject(connectionError(url, "the reply was lost", "unknown"));
          else if (typeof reply !== "string") resolve(reply);
          else reject(refusalError(url, errorCodes[reply].status, { code: reply, message: reply }));
        });
      });
      return () => {};
    },
  });
  const records: TagRecord[] = [];
  const begin = () => {
    const from_us = clock.nowMs * 1000;
    return (event: ShopEvent) =>
      void records.push({ type: "tag", n: records.length, ...event, from_us, to_us: clock.nowMs * 1000 });
  };
  const shop = new TaggedShop({ tags: 3, pages: 6 }, begin, () => sleep(clock, delayMs()));
  const clients = [1, 2, 3].map(() => connect("a:1", { transport, clock, discover: false }));
  const work = async (client: (typeof clients)[number]): Promise<void> => {
    for (let call = 0; call < 25; call++) await shop.step(client.cacheNamespace<Versions>("shop"), prng);
  };
  await clock.run(Promise.all([...clients, ...clients].map(work)));
  return records;
}

const RUNS = Math.floor(Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200) / 4);

test("no invalidated entry returns, also inside another entry", async () => {
  let hits = 0;
  for (const seed of fixedAndVariedSeeds(1, RUNS)) {
    const records = await simulate(seed);
    expect(checkTags({ records }), `seed ${seed}`).toEqual([]);
    hits += records.filter(({ event }) => event === "hit").length;
  }
  expect(hits).toBeGreaterThan(10 * RUNS);
}, 600_000);

describe("a planted fault is found", () => {
  const plants: Record<string, Patch> = {
    "a missing stamp counts as never invalidated": trustingStamps,
    "a stamp is stored whatever has happened to its claim": patch(
      Cells.prototype,
      Cells.prototype.write,
      (original) =>
        function (writes, budget) {
          const isStamp = ({ text }: RawJson): boolean => text.includes('"stamped"');
          return original.call(
            this,
            writes.map((write) => (isStamp(write.data) ? { ...write, if_version: undefined } : write)),
            budget,
          );
        },
    ),
    "an invalidation advances the clock, and only then removes the stamps": patch(
      Stamps.prototype,
      Stamps.prototype.invalidate,
      () =>
        async function (tags, budget) {
          await this["tick"](budget);
          await Promise.all((await this["keys"].stamps(tags)).map((key) => this["cells"].remove(key, budget)));
        },
    ),
  };

  test.each(Object.keys(plants))(
    "%s",
    async (name) => {
      const undo = plants[name]!.apply();
      try {
        let seed = 1;
        while (seed <= 200 && checkTags({ records: await simulate(seed) }).length === 0) seed++;
        expect(seed).toBeLessThanOrEqual(200);
      } finally {
        undo();
      }
    },
    60_000,
  );
});
