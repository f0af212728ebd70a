import { describe, expect, test } from "bun:test";
import { LEVEL_0_6 } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { decodeAnswer, encodeQuery } from "../../../../src/core/shard/queries.ts";
import { MemoryPages } from "../../../../src/core/shard/page-store.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import type { SearchRequest } from "../../../../src/core/queue/search/fields.ts";
import type { SearchCursor } from "../../../../src/core/search/message-cursor.ts";
import type { SearchStep } from "../../../../src/core/queue/search/step.ts";
import type { MessageState, NewMessage } from "../../../../src/core/queue/types.ts";
import { toContentFilter } from "../../../../src/api/search.ts";
import { CHANGE_FOUND } from "../../../support/queues/queue-commands.ts";
import { variedSeed } from "../../../support/seed.ts";
import { Harness, message, small, snapshotOf } from "./harness.ts";

const STATES: readonly MessageState[] = ["ready", "delayed", "in_flight", "dead"];
const random = new Prng(variedSeed(5));

function step(harness: Harness, cursor: SearchCursor | undefined, given: Partial<SearchRequest> = {}): SearchStep {
  const filter = toContentFilter({ text: "needle" });
  const request = {
    queue: "q",
    state: undefined,
    filter,
    cursor,
    searchId: harness.index,
    namedNumber: 0,
    isNewestFirst: false,
    limit: 1_000,
    withBodies: true,
  };
  const query = encodeQuery({ type: "search", ...request, ...given });
  const answer = decodeAnswer(harness.machine.answer(query, harness.nowMs));
  if (answer.type !== "found") throw new Error(answer.type);
  return answer;
}

/** @param between runs after each step */
function search(
  harness: Harness,
  given: Partial<SearchRequest> = {},
  between?: (found: SearchStep) => void,
): SearchStep[] {
  const steps: SearchStep[] = [];
  do {
    steps.push(step(harness, steps.at(-1)?.next, given));
    between?.(steps.at(-1)!);
  } while (steps.at(-1)!.next !== undefined);
  return steps;
}

const numbersOf = (steps: readonly SearchStep[]): number[] =>
  steps.flatMap(({ messages }) => messages.map((each) => each.message));
const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => a - b);

function change(harness: Harness, action: "redrive" | "drop", { messages, dead }: SearchStep): number {
  if (messages.length === 0) return 0;
  const result = harness.ask({ type: "changeFound", queue: "q", action, messages, dead });
  if (result?.type !== "counted") throw new Error(JSON.stringify(result));
  return result.count;
}

/** Every third message matches. */
function publish(harness: Harness, count: number, options: () => Partial<NewMessage> = () => ({})): void {
  const all = Array.from({ length: count }, (_, i) =>
    message(JSON.stringify((i % 3 === 0 ? "needle" : "hay").padEnd(200)), options()),
  );
  for (let at = 0; at < count; at += 500) harness.publish("q", ...all.slice(at, at + 500));
}

/** Dead-letters up to `count` ready messages, in a random order. */
function kill(harness: Harness, count: number): void {
  const taken = [];
  for (let more; taken.length < count && (more = harness.receive("q", { max: Math.min(500, count) })!).length > 0;)
    taken.push(...more);
  const shuffled = taken
    .map((each) => [random.next(), each] as const)
    .sort(([a], [b]) => a - b)
    .map(([, each]) => each);
  for (let at = 0; at < shuffled.length; at += 500)
    harness.settle("q", { type: "deadLetter", reason: "no" }, ...shuffled.slice(at, at + 500));
}

/** A queue with messages in every container, most of them in pages. */
function mixedQueue(): Harness {
  const harness = new Harness({ ...small, headMessages: 8, pageBytes: 1_000, maxHotBytes: 4_000 });
  publish(harness, 150);
  kill(harness, 120);
  harness.ask({ type: "redrive", queue: "q", max: 20 });
  publish(harness, 200, () => ({ priority: random.int(2) }));
  publish(harness, 300, () => ({
    priority: random.int(3),
    delayMs: random.pick([0, 0, 10, 60_000]),
    expiresMs: random.pick([0, 0, 600_000]),
    groupKey: random.pick([undefined, undefined, "a", `${random.int(50)}`]),
  }));
  harness.pass(10);
  harness.receive("q", { max: 30 });
  return harness;
}

function listed(harness: Harness, states: readonly MessageState[], text: string): number[] {
  const all = states.flatMap((state) => harness.machine.queues.messages("q", state, 0, 1_000));
  return sorted(all.filter(({ body }) => Buffer.from(body).includes(text)).map((each) => each.message));
}

describe("a search", () => {
  test.each([undefined, ...STATES])("finds each match in the state %s once", (state) => {
    const harness = mixedQueue();
    const expected = listed(harness, state === undefined ? STATES : [state], "needle");
    expect(expected).not.toBeEmpty();
    expect(sorted(numbersOf(search(harness, { state, limit: 3 })))).toEqual(expected);
  });

  test("continues on another replica", () => {
    const harness = mixedQueue();
    const steps = search(harness, { limit: 20 }, () => (harness.machine = harness.restored()));
    expect(sorted(numbersOf(steps))).toEqual(listed(harness, STATES, "needle"));
  });

  test("skips no dead letter while others are dropped", () => {
    const harness = mixedQueue();
    const steps = search(harness, { state: "dead", limit: 4 }, () => {
      const victim = random.pick(harness.machine.queues.messages("q", "dead", 0, 1_000));
      harness.ask({ type: "dropMessage", queue: "q", message: victim.message });
    });
    expect(numbersOf(steps)).toEqual(expect.arrayContaining(listed(harness, ["dead"], "needle")));
  });

  test("leaves out what is published after its start", () => {
    const harness = mixedQueue();
    const expected = listed(harness, STATES, "needle");
    expect(sorted(numbersOf(search(harness, { limit: 20 }, () => publish(harness, 30))))).toEqual(expected);
  });

  test("ends a step after a few large messages", () => {
    const harness = new Harness();
    for (let i = 0; i < 8; i++) harness.publish("q", "x".repeat(limits.maxSearchStepBytes / 4));
    expect(step(harness, undefined).scanned).toBe(4);
  });
});

describe("a search for the newest", () => {
  test.each([undefined, ...STATES])("finds each match in the state %s once, also on other replicas", (state) => {
    const harness = mixedQueue();
    const steps = search(
      harness,
      { state, limit: 7, isNewestFirst: true },
      () => (harness.machine = harness.restored()),
    );
    expect(sorted(numbersOf(steps))).toEqual(listed(harness, state === undefined ? STATES : [state], "needle"));
  });

  test.each(["dead", "delayed", "in_flight"] as const)("reverses the order of the state %s", (state) => {
    const harness = mixedQueue();
    const oldestFirst = numbersOf(search(harness, { state }));
    expect(numbersOf(search(harness, { state, limit: 3, isNewestFirst: true }))).toEqual(oldestFirst.toReversed());
  });

  test("skips no dead letter while others are dropped", () => {
    const harness = mixedQueue();
    const steps = search(harness, { state: "dead", limit: 4, isNewestFirst: true }, () => {
      const victim = random.pick(harness.machine.queues.messages("q", "dead", 0, 1_000));
      harness.ask({ type: "dropMessage", queue: "q", message: victim.message });
    });
    expect(numbersOf(steps)).toEqual(expect.arrayContaining(listed(harness, ["dead"], "needle")));
  });
});

describe("the time of a dead letter", () => {
  const timesOf = (harness: Harness) =>
    new Set(harness.machine.queues.messages("q", "dead", 0, 1_000).map((each) => each.deadAtMs));

  test("follows the clock that the leader has set, and outlasts pages and snapshots", () => {
    const harness = new Harness(small);
    publish(harness, 300);
    harness.ask({ type: "setClock", wallMs: 1_800_000_000_000 });
    harness.pass(5_000);
    kill(harness, 300);
    harness.machine = harness.restored();
    expect(timesOf(harness)).toEqual(new Set([1_800_000_005_000]));
  });

  test("is what a search by time compares", () => {
    const harness = new Harness();
    publish(harness, 3);
    harness.ask({ type: "setClock", wallMs: 1_900_000_000_000 });
    kill(harness, 3);
    expect(
      step(harness, undefined, { filter: toContentFilter({ since_ms: 1_900_000_000_000 }) }).messages,
    ).toHaveLength(3);
  });

  test("is gone after a redrive", () => {
    const harness = mixedQueue();
    harness.ask({ type: "redrive", queue: "q", max: 1_000 });
    expect(harness.machine.queues.messages("q", "ready", 0, 1_000).filter((each) => "deadAtMs" in each)).toEqual([]);
  });
});

describe("a change of the matches", () => {
  test("drops exactly those that are not in flight", () => {
    const harness = mixedQueue();
    const kept = sorted([...listed(harness, STATES, "hay"), ...listed(harness, ["in_flight"], "needle")]);
    search(harness, { limit: 7 }, (found) => change(harness, "drop", found));
    expect(listed(harness, STATES, "")).toEqual(kept);
    expect(snapshotOf(harness.restored())).toBe(snapshotOf(harness.machine));
  });

  test("redrives each dead letter once, although it dies again", () => {
    const harness = new Harness(small);
    publish(harness, 900);
    kill(harness, 900);
    let count = 0;
    search(harness, { state: "dead", limit: 25 }, (found) => {
      count += change(harness, "redrive", found);
      kill(harness, 900);
    });
    expect(count).toBe(300);
  });

  test("spares a dead letter that was redriven after the step", () => {
    const harness = mixedQueue();
    const found = step(harness, undefined, { state: "dead" });
    harness.ask({ type: "redriveMessage", queue: "q", message: found.messages[1]!.message });
    expect(change(harness, "drop", found)).toBe(found.messages.length - 1);
  });

  test("spares the messages that became due or were received after the step", () => {
    const harness = new Harness();
    harness.publish("q", "needle", message("needle", { delayMs: 10 }));
    const found = step(harness, undefined);
    harness.take("q");
    harness.pass(10);
    expect(change(harness, "drop", found)).toBe(0);
  });

  test("is ignored below its feature level", () => {
    expect(new Harness(limits, 1, LEVEL_0_6).ask(CHANGE_FOUND)).toBeUndefined();
  });
});

describe("the work of a search", () => {
  class CountedPages extends MemoryPages {
    reads = 0;
    override get(id: number): Uint8Array {
      this.reads += 1;
      return super.get(id);
    }
  }

  const FILLS: Readonly<Record<string, (harness: Harness, count: number) => void>> = {
    "new messages": publish,
    "messages with random delays": (harness, count) =>
      publish(harness, count, () => ({ delayMs: 1 + random.int(1e6) })),
    "messages that became due": (harness, count) => {
      publish(harness, count, () => ({ delayMs: 1 + random.int(100) }));
      for (let i = 0; i < 50; i++) harness.pass(100);
    },
    "dead letters in random order": (harness, count) => {
      publish(harness, count);
      kill(harness, count);
    },
  };

  function filled(kind: string, count: number): { harness: Harness; pages: CountedPages } {
    const harness = new Harness({ ...limits, maxHotMessages: 500, maxHotBytes: 100_000, pageBytes: 16_000 });
    const pages = new CountedPages();
    harness.machine = new ShardMachine(harness.bounds, () => pages);
    for (const entry of harness.log) harness.machine.apply(entry, () => {});
    FILLS[kind]!(harness, count);
    pages.reads = 0;
    return { harness, pages };
  }

  test.each(Object.keys(FILLS))("and a drop among %s grows in proportion", (kind) => {
    const readsFor = (count: number): number => {
      const { harness, pages } = filled(kind, count);
      let dropped = 0;
      search(harness, {}, (found) => (dropped += change(harness, "drop", found)));
      expect(dropped).toBe(count / 3);
      return pages.reads / count;
    };
    expect(readsFor(12_000)).toBeLessThan(1.5 * readsFor(3_000));
  });

  test("passes over unordered messages less often than it takes steps", () => {
    const harness = new Harness();
    for (let i = 0; i < 100; i++)
      harness.publish("q", ...Array.from({ length: 1_000 }, () => message("1", { delayMs: 1e6 })));
    expect(search(harness)).toHaveLength(100);
    expect(harness.machine["state"].tables.queues.searchWindows.passes).toBeLessThanOrEqual(33);
  });

  test("evicts no page that the shard has cached", () => {
    const { harness, pages } = filled("messages with random delays", 6_000);
    harness.machine.queues.message("q", 3_000);
    search(harness);
    pages.reads = 0;
    harness.machine.queues.message("q", 3_000);
    expect(pages.reads).toBe(0);
  });
});
