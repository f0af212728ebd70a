import { describe, expect, test } from "bun:test";
import { structuredBody } from "../../../bench/load/clients/body.ts";
import { CELLS, chosenCells } from "../../../bench/load/interfaces/cells.ts";
import { type Client, type Effect, loadOf } from "../../../bench/load/interfaces/clients.ts";
import { type Cost, costOf, type InterfaceRow, interfacesText } from "../../../bench/load/report/interfaces.ts";
import { Stage } from "../../../bench/load/rounds/stage.ts";

describe("the cells", () => {
  test("have both inputs for each feature and interface, also where the interface lacks it", () => {
    const features = ["locks", "semaphores", "rate-limits", "queues", "jobs", "topics", "cache", "ledger", "stores"];
    const interfaces = ["javascript", "function", "python", "asyncio", "http", "command"];
    const all = features.flatMap((feature) =>
      interfaces.flatMap((via) => ["small", "large"].map((size) => [feature, via, size])),
    );
    expect(all.filter((names) => chosenCells(names).length === 0)).toEqual([]);
  });

  test("never share a queue or a key", () => {
    expect(new Set(CELLS.map(({ name }) => name)).size).toBe(CELLS.length);
  });

  test("are chosen by feature and by interface together", () => {
    const chosen = chosenCells(["locks", "cache", "http"]).map(({ feature, via }) => `${feature} ${via}`);
    expect(new Set(chosen)).toEqual(new Set(["locks http", "cache http"]));
  });

  test("are all chosen by default", () => {
    expect(chosenCells([])).toHaveLength(CELLS.length);
  });
});

describe("a turn of five steps", () => {
  async function turn(effect: Effect, itemsLeft: number) {
    const contents = { fill: async () => {}, empty: async () => itemsLeft };
    const client: Client = {
      name: "a client",
      system: { needs: [], start: async () => ({ ports: [] }), contents: () => contents },
      run: async () => ({ value: 50, operations: 5 }),
    };
    const work = { operation: "publish", via: "http", name: "a", callers: 2, data: structuredBody(100) } as const;
    await using stage = new Stage([], [], true);
    return await loadOf(client, { ...work, effect: [effect, "messages"] })(stage, 1);
  }

  test.each([
    ["adds", 4],
    ["adds", 6],
    ["removes", 1],
    ["writes", 1],
  ] as const)("that %s fails if it leaves %d items", async (effect, itemsLeft) => {
    await expect(turn(effect, itemsLeft)).rejects.toThrow(`found ${itemsLeft} items`);
  });

  test("counts each item of a backlog as an operation", async () => {
    expect(await turn("replays", 0)).toMatchObject({ value: 50_000, operations: 5_000 });
  });
});

describe("the table", () => {
  const cost = (time: number, client = 10, servers = 10): Cost => ({ time, client, servers });
  const peer = cost(100);

  function linesOf(...rows: Pick<InterfaceRow, "operation" | "ours" | "peer" | "before">[]): string[] {
    const machine = { processors: 2, model: "a model", memory_gib: 24, kernel: "6.1" };
    const filled = rows.map((row) => ({ ...row, feature: "cache", via: "http", input: "100 B" }));
    const text = interfacesText({ at: "", loadBefore: 0, diskMs: 0, versions: {}, machine, rows: filled });
    return text.split("\n").filter((line) => line.includes("cache: "));
  }

  test("begins with the worst ratio of time or of CPU time, and ends with the rows that have none", () => {
    const lines = linesOf(
      { operation: "absent", ours: "does not exist" },
      { operation: "fast", ours: cost(50, 5, 5), peer },
      { operation: "slow", ours: cost(300), peer },
      { operation: "costly", ours: cost(100, 90), peer },
    );
    expect(lines.map((line) => /cache: (\w+)/.exec(line)?.[1])).toEqual(["costly", "slow", "fast", "absent"]);
  });

  test("keeps our figures and gives the reason when a peer is missing", () => {
    const [line] = linesOf({ operation: "read", ours: cost(300), peer: "it needs etcd" });
    expect(line).toMatch(/300 \/ –.*peer: it needs etcd/);
  });

  test("shows another checkout's ratio and figures before ours", () => {
    const [line] = linesOf({ operation: "read", before: cost(900), ours: cost(300), peer });
    expect(line).toMatch(/^\| 3\.0× \| 9\.0× \|.*\| 900 → 300 \/ 100 \(3\.0×\) \|/);
  });

  test("has the median time, and the mean CPU time of the client and of the servers", () => {
    const turns = [1_000, 1_000, 10].map((value) => ({
      value,
      operations: 100,
      clientCpuSeconds: 1,
      cpuSeconds: 2,
      residentMiB: 0,
    }));
    expect(costOf({ turns })).toEqual({ time: 1_000, client: 10_000, servers: 20_000 });
  });
});
