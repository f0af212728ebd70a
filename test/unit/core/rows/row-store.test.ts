import { describe, expect, test } from "bun:test";
import type { Range, Row } from "../../../../src/core/rows/rows.ts";
import { RowStore } from "../../../../src/core/rows/row-store.ts";
import { BlockRestoration, encodeHead } from "../../../../src/core/kernel/block-restoration.ts";
import { DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { hashText } from "../../../../src/core/kernel/hash-table.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { BlockWriter } from "../../../../src/core/kernel/snapshot-blocks.ts";
import { snapshotBytes } from "../../../../src/core/kernel/snapshot-pages.ts";
import { string } from "../../../../src/core/machine/fields.ts";
import { memoryHost } from "../../../support/jobs/memory-host.ts";
import { variedSeed } from "../../../support/seed.ts";

const LISTS = ["waiting", "active", "done"] as const;
type List = (typeof LISTS)[number];
const FORMAT = { magic: "MUFATEST", format: 1, of: "a test" };

/** A store with one table and one set of rings, which counts what it does with pages. */
class Subject {
  readonly pageSizes = new Map<number, number>();
  reads = 0;
  readonly host;
  readonly store;
  readonly rows;
  readonly events;

  constructor(readonly pageBytes = 512) {
    const inner = memoryHost({ pageBytes, maxJobEventBytes: 1000, maxShardEventBytes: 0 });
    const load = (id: number): Uint8Array => (this.reads++, inner.load(id));
    this.host = {
      ...inner,
      load,
      loadBodies: load,
      pageCounter: 0,
      store: (content: Uint8Array) => {
        inner.pages.put(++this.host.pageCounter, content);
        this.pageSizes.set(this.host.pageCounter, content.length);
        return this.host.pageCounter;
      },
      drop: (id: number) => (this.pageSizes.delete(id), inner.drop(id)),
    };
    this.store = new RowStore(this.host);
    this.rows = this.store.table(string, LISTS);
    this.events = this.store.events(string);
  }

  snapshot(): Buffer {
    const out = new BlockWriter();
    return Buffer.concat([encodeHead(FORMAT), ...snapshotBytes(this.store.freeze()(out)), out.take()]);
  }

  restored(bytes: Uint8Array = this.snapshot()): Subject {
    const copy = new Subject(this.pageBytes);
    copy.host.pageCounter = this.host.pageCounter;
    const restoration = new BlockRestoration(
      FORMAT,
      (input) => copy.store.read(input),
      () => {},
    );
    restoration.take(bytes);
    restoration.finish();
    return copy;
  }
}

type Kept = Row<string, List> & { body: Uint8Array };

/** Makes one random change to each subject and to the model. */
function change(prng: Prng, model: Map<string, Kept>, subjects: readonly Subject[], ids: number, grows: boolean): void {
  const scope = prng.int(2);
  const id = `job-${prng.int(ids)}`;
  const list = prng.pick(LISTS);
  const score = prng.int(4);
  const front = prng.chance(0.2);
  const head = "h".repeat(prng.int(30));
  const body = prng.chance(0.5) ? new Uint8Array(prng.int(60)).fill(prng.int(256)) : undefined;
  const key = `${scope}/${id}`;
  const old = model.get(key);
  const sequence = (front ? -1 : 1) * ((subjects[0]?.rows.sequence ?? 0) + 1);
  const action = prng.chance(grows ? 0.1 : 0.9) ? "delete" : old ? prng.pick(["put", "update", "move"]) : "put";
  for (const { rows } of subjects) {
    if (action === "delete") rows.delete(scope, id);
    else if (action === "put") rows.put({ scope, id, list, score, front, head, body });
    else if (action === "update") rows.update({ scope, id }, head, body);
    else rows.move({ scope, id }, list, score, front);
  }
  const put = { scope, id, list, score, sequence, head, body: body ?? old?.body ?? new Uint8Array() };
  if (action === "delete") model.delete(key);
  else if (action === "put" || old === undefined) model.set(key, put);
  else if (action === "update") model.set(key, { ...old, head, body: put.body });
  else model.set(key, { ...old, list, score, sequence });
}

function compare(prng: Prng, model: Map<string, Kept>, { rows }: Subject): void {
  const range: Range<List> = prng.chance(0.3)
    ? { scope: prng.int(2) }
    : { scope: prng.int(2), list: prng.pick(LISTS), minScore: prng.int(3), maxScore: prng.int(4) };
  const { scope, list, minScore = 0, maxScore = 9 } = range;
  const all = [...model.values()]
    .filter((row) => row.scope === scope && row.list === (list ?? row.list))
    .filter(({ score }) => score >= minScore && score <= maxScore)
    .sort((a, b) => LISTS.indexOf(a.list) - LISTS.indexOf(b.list) || a.score - b.score || a.sequence - b.sequence);
  expect([rows.size, rows.count(range), rows.firstScore(range)]).toEqual([model.size, all.length, all[0]?.score]);
  const offset = prng.int(all.length + 2);
  const limit = prng.int(300);
  const reverse = prng.chance(0.5);
  const found = rows.range(range, { offset, limit, reverse }).map((row) => ({ ...row, body: rows.body(row) }));
  expect(found).toEqual((reverse ? all.toReversed() : all).slice(offset, offset + limit));
}

describe("a table", () => {
  test("agrees with a sorted array as it grows and shrinks, and a restored copy stays equal", () => {
    const prng = new Prng(variedSeed(1));
    const model = new Map<string, Kept>();
    const original = new Subject();
    original.store.nextSerial();
    let copy = original.restored();
    for (let round = 0; round < 40; round++) {
      for (let i = 0; i < 400; i++) change(prng, model, [original, copy], 1200, round % 30 < 12);
      compare(prng, model, original);
      compare(prng, model, copy);
      if (round % 4 !== 3) continue;
      expect(copy.snapshot().equals(original.snapshot())).toBe(true);
      copy = original.restored();
    }
  });

  test("writes a frozen table as it was, whatever changes while it is written (rule R8)", () => {
    const prng = new Prng(variedSeed(2));
    const model = new Map<string, Kept>();
    const subject = new Subject();
    // A shard pins its pages instead.
    subject.host.drop = () => true as never;
    subject.store.nextSerial();
    const open: { write: ReturnType<Subject["store"]["freeze"]>; wanted: Buffer }[] = [];
    for (let round = 0; round < 24; round++) {
      open.push({ wanted: subject.snapshot(), write: subject.store.freeze() });
      for (let i = 0; i < 1_000; i++) change(prng, model, [subject], 3_000, round % 16 < 8);
      for (let i = 0; i < 50; i++) subject.events.append(1, `event ${i}`, 100);
      compare(prng, model, subject);
      if (round % 3 !== 2) continue;
      for (const { write, wanted } of open.splice(0)) {
        const out = new BlockWriter();
        expect(Buffer.concat([encodeHead(FORMAT), ...snapshotBytes(write(out)), out.take()]).equals(wanted)).toBe(true);
      }
    }
  });

  test("deletes a run of rows across chunks", () => {
    const prng = new Prng(variedSeed(3));
    const { rows } = new Subject();
    let scores = Array.from({ length: 5_000 }, (_, score) => score);
    for (const score of scores) rows.put({ scope: 0, id: `${score}`, list: "done", score, head: "" });
    while (scores.length > 0) {
      const from = prng.int(scores.length);
      const limit = 1 + prng.int(900);
      const removed = scores.slice(from, from + limit);
      expect(rows.deleteFirst({ scope: 0, list: "done", minScore: scores[from] }, limit)).toBe(removed.length);
      scores = scores.toSpliced(from, limit);
      expect(rows.range({ scope: 0 }, { limit: Infinity }).map(({ score }) => score)).toEqual(scores);
      expect(rows.get(0, `${removed[0]}`)).toBeUndefined();
    }
  });

  test("tells apart ids with one hash", () => {
    const a = "costarring";
    const b = "liquid";
    expect(hashText(a)).toBe(hashText(b));
    const subject = new Subject();
    for (const id of [a, b]) subject.rows.put({ scope: 0, id, list: "waiting", head: id });
    const { rows } = subject.restored();
    expect([rows.get(0, a)?.head, rows.get(0, b)?.head]).toEqual([a, b]);
    expect([rows.delete(0, a), rows.delete(0, a), rows.get(0, b)?.head]).toEqual([true, false, b]);
  });

  test("reads no page to add a row, to count rows or to find the first score", () => {
    const subject = new Subject();
    for (let i = 0; i < 1000; i++) subject.rows.put({ scope: 0, id: `${i}`, list: "done", score: i, head: "head" });
    expect(subject.rows.count({ scope: 0, list: "done", minScore: 100, maxScore: 899 })).toBe(800);
    expect([subject.rows.firstScore({ scope: 0 }), subject.reads]).toEqual([0, 0]);
  });

  test("rewrites mostly dead pages, at most one for each deleted value", () => {
    const subject = new Subject(4096);
    const { rows, pageSizes } = subject;
    const body = new Uint8Array(100);
    for (let i = 0; i < 3000; i++)
      rows.put({ scope: 0, id: `${i}`, list: i % 20 ? "done" : "waiting", head: "", body });
    for (let reads = 0; rows.deleteFirst({ scope: 0, list: "done" }, 1) > 0; reads = subject.reads) {
      expect(subject.reads - reads).toBeLessThanOrEqual(2);
    }
    expect([...pageSizes.values()].reduce((sum, size) => sum + size)).toBeLessThan(2 * rows.bytes + 6 * 4096);
    expect(rows.deleteFirst({ scope: 0 }, 1000)).toBe(150);
    expect([pageSizes.size, rows.bytes]).toEqual([0, 0]);
  });

  test("seals no page for values that die young", () => {
    const { rows, host } = new Subject(4096);
    for (let i = 0; i < 1000; i++) rows.put({ scope: 0, id: "a", list: "done", head: "", body: new Uint8Array(100) });
    expect(host.pageCounter).toBe(0);
  });

  test("keeps a value that is larger than a snapshot's block", () => {
    const subject = new Subject();
    const body = new Uint8Array(600_000).map((_, index) => index % 251);
    subject.rows.put({ scope: 0, id: "a", list: "done", head: "h".repeat(300_000), body });
    const { rows } = subject.restored();
    expect(rows.get(0, "a")?.head).toHaveLength(300_000);
    expect(Buffer.from(rows.body({ scope: 0, id: "a" })).equals(body)).toBe(true);
  });
});

describe("a ring of events", () => {
  test("keeps the newest by count and by bytes", () => {
    const { events } = new Subject();
    const numbers = ["a", "b", "c", "d"].map((event) => events.append(1, event, 3));
    events.append(2, "other", 3);
    expect(events.after(1, 0, 10).map(({ event }) => event)).toEqual(["b", "c", "d"]);
    expect(events.after(1, numbers[1] ?? 0, 1)).toEqual([{ number: numbers[2] ?? 0, event: "c" }]);
    const last = events.append(1, "x".repeat(2000), 3);
    expect([events.count(1), events.last(1), events.count(2)]).toEqual([1, last, 1]);
  });

  test("uses no number again after it was emptied and restored", () => {
    const subject = new Subject();
    const last = Math.max(...["a", "b"].map((event) => subject.events.append(0, event, 10)));
    expect([subject.events.trim(0, 0, 10), subject.events.last(0)]).toEqual([2, 0]);
    expect(subject.restored().events.append(0, "", 10)).toBeGreaterThan(last);
  });
});

test("a snapshot with a changed byte is refused, or gives a store that works", () => {
  const prng = new Prng(2);
  const subject = new Subject(256);
  subject.store.nextSerial();
  for (let i = 0; i < 30; i++) change(prng, new Map(), [subject], 8, true);
  for (let i = 0; i < 5; i++) subject.events.append(1, "event", 4);
  const snapshot = subject.snapshot();
  let refused = 0;
  for (let at = 0; at < snapshot.length; at += 1 + prng.int(4)) {
    const bytes = Buffer.from(snapshot);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.int(8));
    let copy: Subject;
    try {
      copy = subject.restored(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      refused += 1;
      continue;
    }
    const rows = [0, 1].flatMap((scope) => copy.rows.range({ scope }, { limit: 100 }));
    for (const row of rows) copy.rows.put({ ...row, body: copy.rows.body(row) });
    for (const { scope, id } of rows) copy.rows.delete(scope, id);
    expect([copy.rows.size, copy.rows.bytes]).toEqual([0, 0]);
  }
  expect(refused).toBeGreaterThan(100);
});
