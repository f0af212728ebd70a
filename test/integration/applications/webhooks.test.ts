/** A queue pushes webhooks at its default settings, in virtual time. */
import { jest, test } from "bun:test";
import { expectWithin, memoryCluster } from "./subject.ts";

interface Day {
  readonly seconds: number;
  readonly perSecond: number;
  readonly concurrency?: number;
  readonly isBad?: (number: number) => boolean;
  readonly answer: (request: { number: number; isBad: boolean; nowMs: number }) => [status: number, afterMs: number];
}

const STEP_MS = 100;
/** A bad message has this long to become a dead letter: seven timeouts, and the delays between them. */
const END_MS = 300_000;

async function run({ seconds, perSecond, concurrency, isBad = () => false, answer }: Day) {
  let nowMs = 0;
  const open = new Map<() => void, number>();
  const waiting = new Map<number, number>();
  const counts = { longestWaitMs: 0, repeatedRuns: 0, goodDeadLetters: 0, unendedBad: 0, secondsDown: 0 };
  async function fetch(request: Request): Promise<Response> {
    const number = (await request.json()) as number;
    const [status, afterMs] = answer({ number, isBad: isBad(number), nowMs });
    if (status === 200) {
      counts.longestWaitMs = Math.max(counts.longestWaitMs, nowMs - (waiting.get(number) ?? nowMs));
      counts.repeatedRuns += Number(!waiting.delete(number));
    }
    if (afterMs > 0) await new Promise<void>((resolve) => open.set(resolve, nowMs + afterMs));
    return new Response(null, { status });
  }
  // `advance()` would give each slow handler a quarter of a second of real time.
  jest.useFakeTimers();
  using _ = { [Symbol.dispose]: () => void jest.useRealTimers() };
  await using cluster = memoryCluster({ fetch });
  const queue = cluster.queue<number>("webhooks");
  await queue.push({ url: "https://shop.example/hook", secret: `whsec_${btoa("s".repeat(32))}`, concurrency });
  for (let number = 0; nowMs < seconds * 1000; nowMs += STEP_MS) {
    jest.advanceTimersByTime(STEP_MS);
    for (const [end, atMs] of open) if (atMs <= nowMs && open.delete(end)) end();
    for (; number < (perSecond * nowMs) / 1000; number++) {
      waiting.set(number, nowMs);
      await queue.publish(number);
    }
    if ((await queue.pushStatus())?.state === "down") counts.secondsDown += STEP_MS / 1000;
  }
  for await (const { data } of queue.deadLetters())
    counts.goodDeadLetters += Number(waiting.delete(data!) && !isBad(data!));
  for (const [number, sinceMs] of waiting) {
    if (isBad(number)) counts.unendedBad += Number(nowMs - sinceMs > END_MS);
    else counts.longestWaitMs = Math.max(counts.longestWaitMs, nowMs - sinceMs);
  }
  return { ...counts, secondsDown: Math.ceil(counts.secondsDown) };
}

const harmless = { repeatedRuns: 0, goodDeadLetters: 0, unendedBad: 0 };
const isBad = (number: number): boolean => number % 100 === 50;

test("webhooks keep flowing while one in 100 hangs", async () => {
  const answer: Day["answer"] = ({ isBad }) => (isBad ? [500, Infinity] : [200, 0]);
  const counts = await run({ seconds: 1_200, perSecond: 3, isBad, answer });
  expectWithin("hanging webhooks", counts, { ...harmless, longestWaitMs: STEP_MS, secondsDown: 0 });
});

test("webhooks with a few errors outlast a deployment of 30 seconds", async () => {
  const answer: Day["answer"] = ({ isBad, nowMs }) =>
    nowMs >= 60_000 && nowMs < 90_000 ? [502, 0] : [isBad ? 500 : 200, 200];
  const counts = await run({ seconds: 420, perSecond: 3, isBad, answer });
  expectWithin("a deployment", counts, { ...harmless, longestWaitMs: 31_000, secondsDown: 31 });
});

test("one 502 does not stop a busy endpoint with slow handlers", async () => {
  let requests = 0;
  const answer: Day["answer"] = () => (++requests === 200 ? [502, 0] : [200, 6_000]);
  const counts = await run({ seconds: 40, perSecond: 14, concurrency: 100, answer });
  expectWithin("slow webhooks", counts, { ...harmless, longestWaitMs: 500, secondsDown: 0 });
});
