import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { Throttle } from "../../../../routes/connection/throttle.ts";
import { Upload } from "../../../../routes/http/upload.ts";
import { runCacheBatch } from "../../../../src/api/cache/batch.ts";
import { writeEntry } from "../../../../src/api/cache/entries.ts";
import type { Operation } from "../../../../src/api/operation.ts";
import { releaseLock } from "../../../../src/api/locks.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { Intake } from "../../../../src/node/server/plumbing/memory/intake.ts";
import { eventually } from "../../../support/eventually.ts";

const MIB = 2 ** 20;
const REFUSAL = { code: "limit", details: { limit: "memoryBudget", nodes: ["node1"] } };

/** Creates an intake that holds 8 MiB, and works on one large request at a time. */
const smallIntake = (): Intake => new Intake("node1", 64 * MIB, () => {});

let clock: { mockRestore(): void } | undefined;
afterEach(() => clock?.mockRestore());

function passTime(ms: number): void {
  const nowMs = performance.now();
  clock = spyOn(performance, "now").mockReturnValue(nowMs + ms);
}

/** Uploads a body of 1 MiB. With `stalls`, the body never arrives. */
function upload(intake: Intake, options: { operation?: Operation; stalls?: true; signal?: AbortSignal } = {}) {
  const { operation = writeEntry, stalls, signal = null } = options;
  const body = stalls ? new ReadableStream() : new Uint8Array(MIB);
  const request = new Request("http://node/", {
    method: "POST",
    body,
    signal,
    headers: { "Content-Length": `${MIB}` },
  });
  const counted = new Upload(intake, operation, false);
  const outcome = counted.read(request, MIB).then(
    () => "read",
    (error: unknown) => error,
  );
  return { outcome, end: () => counted.end() };
}

describe("large bodies", () => {
  test("take turns in order, are refused only when no more can wait, and leave nothing behind", async () => {
    const intake = smallIntake();
    const uploads = Array.from({ length: 8 }, () => upload(intake));
    expect(await upload(intake).outcome).toMatchObject(REFUSAL);
    expect(await upload(intake, { operation: releaseLock }).outcome).toBe("read");
    for (const [place, { outcome, end }] of uploads.entries()) {
      expect(await outcome).toBe("read");
      expect(uploads.filter((each) => Bun.peek.status(each.outcome) !== "pending")).toHaveLength(place + 1);
      end();
    }
    expect([intake.bytes, intake.hasRoom]).toEqual([0, true]);
  });

  test("that stall give their room to others", async () => {
    const intake = smallIntake();
    const [oldest] = Array.from({ length: 8 }, () => upload(intake, { stalls: true }));
    passTime(nodeLimits.slowUploadMs + 1);
    expect(await upload(intake).outcome).toBe("read");
    expect(await oldest!.outcome).toMatchObject(REFUSAL);
  });

  test("take no effect if their client gives up while they wait", async () => {
    const intake = smallIntake();
    const client = new AbortController();
    intake.follow("collecting");
    const { outcome } = upload(intake, { signal: client.signal });
    await eventually(() => intake.delays === 1, { what: "the wait" });
    client.abort();
    intake.follow("none");
    expect([await outcome, intake.bytes]).toMatchObject([{ code: "outcome_unknown" }, 0]);
  });

  test("pass without waiting if they are cache batches that store nothing", async () => {
    const intake = smallIntake();
    intake.follow("collecting");
    intake.hold(8 * MIB);
    const read = (op: string) => {
      const body = JSON.stringify({ operations: Array.from({ length: 50 }, () => ({ op, key: "k".repeat(200) })) });
      const request = new Request("http://node/", { method: "POST", body });
      return new Upload(intake, runCacheBatch, false).read(request, MIB).catch((error: unknown) => error);
    };
    expect(await read("get")).toBeInstanceOf(Uint8Array);
    expect([await read("set"), intake.bytes]).toMatchObject([REFUSAL, 8 * MIB]);
  });

  test("count as they arrive if they declare no length", async () => {
    const intake = smallIntake();
    intake.hold(8 * MIB);
    const read = (bytes: number) => {
      const request = new Request("http://node/", { method: "POST", body: new Blob([new Uint8Array(bytes)]).stream() });
      return new Upload(intake, writeEntry, false).read(request, MIB).catch((error: unknown) => error);
    };
    expect(await read(100)).toHaveLength(100);
    expect([await read(100_000), intake.bytes]).toMatchObject([REFUSAL, 8 * MIB]);
  });
});

test("waits that have run out are refused one in each turn of the event loop, which lets other work in", async () => {
  const intake = smallIntake();
  intake.follow("collecting");
  const events: string[] = [];
  for (const name of ["a", "b", "c"]) {
    intake.wait(() => (events.push(name), setImmediate(() => events.push("other work"))), 0);
  }
  await eventually(() => events.length === 6, { what: "the refusals" });
  expect(events).toEqual(["a", "other work", "b", "other work", "c", "other work"]);
});

describe("a connection of a node without room", () => {
  function connection() {
    const intake = smallIntake();
    intake.follow("collecting");
    const events: string[] = [];
    const socket = {
      send: () => 1,
      close() {},
      pause: () => events.push("pause"),
      resume: () => events.push("resume"),
    };
    const throttle = new Throttle(intake, socket, {
      wasUnread() {},
      stores: (frame: string) => frame.startsWith("publish"),
      start: (frame: string, hasRoom) =>
        events.push(`${hasRoom || !frame.startsWith("publish") ? "" : "refused "}${frame.trim()}`),
    });
    return { intake, events, offer: (name: string, length = 10_000) => throttle.offer(name.padEnd(length)) };
  }

  test("stops reading at a large publish, and goes on in order", async () => {
    const { intake, events, offer } = connection();
    offer("acks");
    offer("publish small", 100);
    offer("publish large");
    offer("delete", 100);
    expect(events.splice(0)).toEqual(["acks", "publish small", "pause"]);
    intake.follow("none");
    await eventually(() => events.length > 0, { what: "the turn" });
    expect([events, intake.bytes]).toEqual([["resume", "publish large", "delete"], 0]);
  });

  test("reads on after its longest pause, so that the renewals behind the publishes get through", async () => {
    const { intake, events, offer } = connection();
    offer("publish 1");
    await eventually(() => events.length > 1, { what: "the end of the pause" });
    clock = spyOn(performance, "now").mockReturnValue(0);
    const wait = spyOn(intake, "wait");
    offer("publish 2");
    expect(wait.mock.lastCall?.[1]).toBe(0);
    offer("renewal");
    await eventually(() => events.length === 7, { what: "the renewal" });
    expect(events).toEqual(["pause", "resume", "refused publish 1", "pause", "resume", "refused publish 2", "renewal"]);
  });

  test("refuses a publish that the node cannot hold, and slows its producer too", () => {
    const { intake, events, offer } = connection();
    intake.hold(8 * MIB);
    offer("publish");
    expect(events).toEqual(["pause", "refused publish"]);
    intake.follow("none");
  });
});
