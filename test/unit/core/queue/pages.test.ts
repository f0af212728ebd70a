import { describe, expect, test } from "bun:test";
import { DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { CONTINUITY_LEVEL, LEVEL_0_5, LEVEL_0_6 } from "../../../support/levels.ts";
import { pageSum, type KeptPages, type SnapshotPage } from "../../../../src/core/kernel/snapshot-pages.ts";
import type { MemoryPages } from "../../../../src/core/shard/page-store.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import formerContent from "./format-1.json";
import { bodyOf, bytesOf, Harness, message, small } from "./harness.ts";

const bounds = { ...small, maxHotMessages: 6, headMessages: 2 };

/** A backlog of `m0`, `m1`, …, with both ends in memory and the middle in pages. */
function backlog(count: number): Harness {
  const harness = new Harness(bounds);
  for (let i = 0; i < count; i++) harness.publish("jobs", `m${i}`);
  return harness;
}

/** The pages of a stored snapshot. Records which ones are read. */
class Kept implements KeptPages {
  readonly read: number[] = [];
  closed = 0;
  private readonly pages: Map<number, SnapshotPage>;

  constructor(pages: readonly SnapshotPage[]) {
    this.pages = new Map(pages.map((page) => [page.id, page]));
  }

  has(id: number): boolean {
    return this.pages.has(id);
  }

  get(id: number): Uint8Array {
    this.read.push(id);
    return this.pages.get(id)!.load();
  }

  placeOf(id: number) {
    return { id, ...pageSum(this.pages.get(id)!.load()) };
  }

  delete(id: number): void {
    this.pages.delete(id);
  }

  close(): void {
    this.closed += 1;
  }
}

function restoredWithPages(machine: ShardMachine, limits = bounds): { copy: ShardMachine; kept: Kept } {
  const pieces = [...machine.snapshot()];
  // Load the pages now, so that later changes to the original do not affect them.
  const contents = pieces.flatMap((piece) => {
    if (piece instanceof Uint8Array) return [];
    const content = piece.load();
    return [{ id: piece.id, load: () => content }];
  });
  const kept = new Kept(contents);
  const copy = new ShardMachine(limits);
  const restoration = copy.restore(kept);
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) restoration.take(piece);
    else restoration.refer(piece.id);
  }
  restoration.finish();
  return { copy, kept };
}

describe("a long backlog", () => {
  test("keeps only its ends in memory from level 16 on, while a short one stays there whole", () => {
    const bytesInMemory = (level: number, count: number): number => {
      const harness = new Harness(
        { ...bounds, maxHotMessages: 50, maxHotBytes: 1_000, pageMessages: 2, maxMessages: 1_000 },
        1,
        level,
      );
      for (let i = 0; i < count; i++) harness.publish("jobs", "x");
      return harness.machine.bodyBytes;
    };
    expect([bytesInMemory(LEVEL_0_6, 50), bytesInMemory(LEVEL_0_6, 200), bytesInMemory(LEVEL_0_5, 200)]).toEqual([
      50, 2, 50,
    ]);
  });

  test("has most of its snapshot in pages, which stay the same while it grows", () => {
    const harness = backlog(40);
    const idsOf = (): number[] =>
      [...harness.machine.snapshot()].flatMap((piece) => (piece instanceof Uint8Array ? [] : [piece.id]));
    const before = idsOf();
    expect(before.length).toBeGreaterThan(5);
    for (let i = 0; i < 20; i++) harness.publish("jobs", "more");
    expect(idsOf().slice(0, before.length)).toEqual(before);
  });

  // Rule D8.
  test("is restored without reading its pages, and then behaves the same", () => {
    const harness = backlog(40);
    const { copy, kept } = restoredWithPages(harness.machine);
    expect(kept.read).toEqual([]);
    expect(copy.stateHash()).toBe(harness.machine.stateHash());
    expect(copy.queues.counts).toEqual(harness.machine.queues.counts);
    expect(copy.digest()).toBe(harness.machine.digest());

    const other = Object.assign(new Harness(bounds), { machine: copy, index: harness.index, nowMs: harness.nowMs });
    other.sequence = harness.sequence;
    for (const each of [harness, other]) {
      for (let i = 0; i < 50; i++) {
        if (i % 5 === 0) each.publish("jobs", "new");
        const taken = each.take("jobs");
        expect(bodyOf(taken)).toBe(i < 40 ? `m${i}` : "new");
        each.ack("jobs", taken);
      }
    }
    expect(copy.digest()).toBe(harness.machine.digest());
    copy.close();
    expect(kept.closed).toBe(1);
  });

  test("rejects a misplaced or wrong page reference", () => {
    const [head, ...rest] = backlog(40).machine.snapshot();
    const restoration = (): ReturnType<ShardMachine["restore"]> => new ShardMachine(bounds).restore(new Kept([]));
    expect(() => restoration().refer(1)).toThrow(DecodeError);
    const first = restoration();
    first.take(head as Uint8Array);
    expect(() => first.refer(1)).toThrow(DecodeError);
    const second = restoration();
    second.take(head as Uint8Array);
    second.take(rest[0] as Uint8Array);
    expect(() => second.refer(99)).toThrow(DecodeError);
  });

  test("is restored from a format 1 snapshot", () => {
    const machine = new ShardMachine(small);
    const restoration = machine.restore();
    const content = Bun.gunzipSync(Buffer.from(formerContent.content, "base64"));
    for (let at = 0; at < content.length; at += 1_000) restoration.take(content.subarray(at, at + 1_000));
    restoration.finish();
    const bodies = machine.queues.messages("jobs", "ready", 0, 1_000).map(bodyOf);
    expect(bodies).toEqual([
      ...Array.from({ length: 700 }, (_, i) => `m${i}`),
      ...Array.from({ length: 40 }, (_, i) => `late ${i}`),
    ]);
    machine.raiseToBaseLevel();
    const again = new ShardMachine(small);
    const next = again.restore();
    next.take(bytesOf(machine));
    next.finish();
    expect(again.digest()).toBe(machine.digest());
  });
});

describe("the bodies of waiting messages", () => {
  const cramped = { ...small, maxHotBytes: 4_000, pageBytes: 2_000 };
  const BODIES = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(1_000, "."));
  const hotBytes = ({ machine }: Harness): number => machine["state"].tables.queues.hotBytes;
  const storedPages = ({ machine }: Harness): number => (machine["state"].pages["pages"] as MemoryPages)["pages"].size;

  /** Each makes one message wait in its own way. */
  const KINDS: Record<string, (harness: Harness, body: string, i: number) => unknown> = {
    plain: (harness, body) => harness.publish("q", body),
    delayed: (harness, body, i) => harness.publish("q", message(body, { delayMs: 1 + ((i * 37) % 100) })),
    expiring: (harness, body) => harness.publish("q", message(body, { expiresMs: 60_000 })),
    grouped: (harness, body, i) => harness.publish("q", message(body, { groupKey: `g${i % 3}` })),
    prioritized: (harness, body, i) => harness.publish("q", message(body, { priority: i % 10 })),
    deduplicated: (harness, body, i) => harness.publish("q", message(body, { dedupeId: `d${i}` })),
    "backing off": (harness, body) => [harness.publish("q", body), harness.nack("q", harness.take("q"), 100)],
    dead: (harness, body) => [harness.publish("q", message(body, { expiresMs: 1 })), harness.pass(1)],
  };

  function filled(kind: string, level?: number): Harness {
    const harness = new Harness(cramped, 1, level);
    for (const [i, body] of BODIES.entries()) KINDS[kind]!(harness, body, i);
    return harness;
  }

  function drain(harness: Harness): string[] {
    harness.pass(100);
    harness.ask({ type: "redrive", queue: "q", max: 1_000 });
    expect(hotBytes(harness)).toBeLessThanOrEqual(8_000);
    return BODIES.map(() => {
      const taken = harness.take("q");
      harness.ack("q", taken);
      return bodyOf(taken);
    });
  }

  test.each(Object.keys(KINDS))("leave memory if they are %s, and return after either kind of restore", (kind) => {
    const harness = filled(kind);
    expect(hotBytes(harness)).toBeLessThanOrEqual(8_000);
    const { copy, kept } = restoredWithPages(harness.machine, cramped);
    expect(kept.read).toEqual([]);
    expect(copy.digest()).toBe(harness.machine.digest());
    harness.machine = copy;
    harness.machine = harness.restored();
    expect(drain(harness).toSorted()).toEqual(BODIES.toSorted());
    expect([hotBytes(harness), storedPages(harness)]).toEqual([0, 0]);
  });

  test.each(Object.keys(KINDS))("leave no page behind if they are %s and purged", (kind) => {
    const harness = filled(kind);
    harness.ask({ type: "purge", queue: "q", part: kind === "dead" ? "dead" : "live" });
    expect([hotBytes(harness), storedPages(harness)]).toEqual([0, 0]);
  });

  test("outlast a purge while their message is in flight", () => {
    const harness = filled("prioritized");
    const taken = harness.receive("q", { max: 10 })!;
    harness.ask({ type: "purge", queue: "q", part: "live" });
    expect(storedPages(harness)).toBeGreaterThan(0);
    for (const each of taken) harness.nack("q", each, 0);
    expect(harness.bodies("q", "ready")).toEqual(taken.map(bodyOf));
  });

  test("do not keep their batch in memory if they are too short for a page", () => {
    const harness = new Harness();
    harness.publish("q", message("short", { delayMs: 100 }), ...BODIES);
    expect(harness.machine["state"].tables.queues.queues.find("q")?.delayed.peek()?.body).toMatchObject({
      buffer: { byteLength: 5 },
    });
  });

  test("stay in memory below their feature level, and leave once it has risen", () => {
    const harness = filled("delayed", CONTINUITY_LEVEL - 1);
    expect([hotBytes(harness), storedPages(harness)]).toEqual([100_000, 0]);
    harness.raise(CONTINUITY_LEVEL);
    for (let i = 0; i < 3; i++) harness.receive("q");
    expect(drain(harness)).toEqual(BODIES);
  });
});

test.each([300, 20_000])(
  "a message of %d bytes that waits does not keep the large ones of its batch in memory",
  (size) => {
    const shard = new Harness();
    const large = "x".repeat(100_000);
    shard.publish("q", large, message("y".repeat(size), { delayMs: 60_000 }), large);
    const [waiting] = shard.machine.queues.messages("q", "delayed", 0, 1);
    expect(waiting?.body.buffer.byteLength).toBe(size);
  },
);
