import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";

const HOUR_MS = 3_600_000;

function codeOf(request: Promise<Response>): Promise<unknown> {
  return request.then(
    (response) => response.text(),
    (error: { code?: unknown; name: string }) => (typeof error.code === "string" ? error.code : error.name),
  );
}

test("time is virtual within a world, and real outside it", async () => {
  const beforeMs = Date.now();
  const passed = await simulate(1, async () => {
    const [wallMs, monotonicMs] = [Date.now(), performance.now()];
    await Bun.sleep(24 * HOUR_MS);
    return [new Date().getTime() - wallMs, performance.now() - monotonicMs].map((ms) => Math.round(ms / HOUR_MS));
  });
  expect(passed).toEqual([24, 24]);
  expect(Math.round((Date.now() - beforeMs) / HOUR_MS)).toBe(0);
});

test("the seed decides every random number, and when work on another thread ends", async () => {
  const draw = (seed: number) =>
    simulate(seed, async () => {
      await crypto.subtle.digest("SHA-256", new Uint8Array(1_000_000));
      return [Math.random(), crypto.randomUUID(), crypto.getRandomValues(new Uint32Array(1))[0], performance.now()];
    });
  const first = await draw(1);
  expect(await draw(1)).toEqual(first);
  expect((await draw(2)).slice(0, 3).filter((value) => first.includes(value))).toEqual([]);
});

describe("a simulated process", () => {
  test("runs nothing while it is paused, and nothing after its end", () =>
    simulate(1, async (world) => {
      const counter = world.spawn("counter");
      let count = 0;
      const countOn = async () => {
        for (; ; count++) await Bun.sleep(100);
      };
      counter.after(0, () => void countOn());
      await Bun.sleep(250);
      counter.isPaused = true;
      await Bun.sleep(HOUR_MS);
      expect(count).toBe(2);
      counter.resume();
      await Bun.sleep(50);
      expect(count).toBe(3);
      counter.end();
      await Bun.sleep(HOUR_MS);
      expect(count).toBe(3);
    }));

  test("answers a request after a pause or a cut, resets it at its end, and then refuses connections", () =>
    simulate(1, async (world) => {
      const server = world.spawn("server");
      server.after(0, () => Bun.serve({ port: 8080, fetch: () => new Response("hello") }));
      await Bun.sleep(1);
      const ask = (timeoutMs = HOUR_MS) =>
        codeOf(fetch("http://127.0.0.1:8080/", { signal: AbortSignal.timeout(timeoutMs) }));
      server.isCutOff = true;
      const held = ask();
      expect(await ask(1_000)).toBe("TimeoutError");
      server.reconnect();
      expect(await held).toBe("hello");

      server.isPaused = true;
      const unread = ask();
      expect(await ask(1_000)).toBe("TimeoutError");
      server.end();
      expect(await unread).toBe("ECONNRESET");
      expect(await ask()).toBe("ECONNREFUSED");
    }));
});

// Nothing listens on these loopback addresses, so a guard that failed would do no harm.
test.each([
  ["fetch", `fetch("http://127.0.0.2:1/")`, "dialled 127.0.0.2:1"],
  ["node:http", `require("node:http").get("http://127.0.0.1:1/")`, "called connect"],
  ["Bun.connect", `Bun.connect({ hostname: "127.0.0.1", port: 1, socket: { data() {} } })`, "called connect"],
  ["a name lookup", `require("node:dns").promises.lookup("localhost")`, "called lookup"],
])("a real socket through %s fails the run, even if the caller catches the error", async (_, call, said) => {
  const program = `
    import { simulate } from ${JSON.stringify(join(import.meta.dir, "../support/simulated/simulate.ts"))};
    await simulate(1, async () => { try { await ${call}; } catch {} await Bun.sleep(1000); });`;
  const child = Bun.spawn([process.execPath, "--eval", program], { stdout: "ignore", stderr: "pipe" });
  expect(await new Response(child.stderr).text()).toContain(`test ${said}`);
  expect(await child.exited).toBe(1);
});

test.each([
  ["--push-to", "https://shop.example", "--push-to"],
  ["--memory-mib", "512", "memory budget"],
  ["--idle-timeout", "5", "--idle-timeout"],
])("a simulated node refuses %s, which it cannot keep", (flag, value, lacking) =>
  simulate(1, async () => {
    const starting = ProcessCluster.start({ size: 1, flags: [flag, value], launcher: simulatedLauncher() });
    expect(String(await starting.catch((error: unknown) => error))).toContain(`A simulated node has no ${lacking}.`);
  }),
);
