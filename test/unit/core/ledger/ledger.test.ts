import { describe, expect, test } from "bun:test";
import { DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { Clients } from "../../../../src/core/ledger/clients.ts";
import { type BatchExecution, Ledger, type RequestResult } from "../../../../src/core/ledger/ledger.ts";
import { makeBatch, makeBundle } from "../../../../src/core/pbft/content.ts";
import type { Client, PbftRequest } from "../../../../src/core/pbft/types.ts";
import { simSha256 as sha256 } from "../../../../src/sim/ledger/sim-keys.ts";
import { simProgram } from "../../../../src/sim/ledger/sim-program.ts";
import { requestOf } from "../../../support/ledger/pbft-cluster.ts";
import { initialValidators } from "../../../support/ledger/initial-validators.ts";

const signature = new Uint8Array(64);

class Harness {
  readonly executions: BatchExecution[] = [];
  private readonly numbers = [0, 0, 0, 0];
  readonly ledger: Ledger;

  constructor(bounds = { maxClientTimestamps: 4, maxNodeTimestamps: 10, maxNodeClients: 3 }) {
    const onExecuted = (execution: BatchExecution): void => void this.executions.push(execution);
    this.ledger = new Ledger({
      sha256,
      initialValidators: initialValidators(4),
      program: simProgram(),
      onExecuted,
      bounds,
    });
  }

  /** @param number defaults to the node's next bundle number */
  order(
    node: number,
    requests: readonly PbftRequest[],
    number = ++this.numbers[node]!,
    timeMs = 1,
  ): readonly RequestResult[] {
    const bundle = makeBundle(sha256, { replica: node, number, requests, signature });
    this.ledger.execute(makeBatch(sha256, timeMs, [bundle]));
    return this.executions.at(-1)?.bundles[0]?.ends ?? [];
  }
}

const signed = (key: number, timestamp: number): PbftRequest => {
  const client: Client = { type: "signed", publicKey: new Uint8Array(32).fill(key), signature };
  return { client, timestamp, operation: Uint8Array.of(key) };
};

describe("a request that is ordered twice", () => {
  test("is executed once, and answered with the same entry", () => {
    const harness = new Harness();
    const request = requestOf("one", 7);
    expect(harness.order(0, [request, request])).toEqual([
      { type: "executed", sequence: 1 },
      { type: "repeated", sequence: 1 },
    ]);
    expect(harness.order(0, [request])).toEqual([{ type: "repeated", sequence: 1 }]);
  });

  test("is deduplicated across nodes", () => {
    const harness = new Harness();
    harness.order(0, [requestOf("one", 7), signed(1, 3)]);
    expect(harness.order(2, [requestOf("one", 7), signed(1, 3)])).toEqual([
      { type: "repeated", sequence: 1 },
      { type: "repeated", sequence: 2 },
    ]);
  });

  test("is distinct if another node uses its name and timestamp for a different operation", () => {
    const harness = new Harness();
    harness.order(3, [requestOf("what a liar made up", 7)]);
    expect(harness.order(0, [requestOf("one", 7)])).toEqual([{ type: "executed", sequence: 2 }]);
  });

  test("is not deduplicated if it is anonymous", () => {
    const harness = new Harness();
    harness.order(0, [requestOf("one", 7, "")]);
    expect(harness.order(1, [requestOf("one", 7, "")])).toEqual([{ type: "executed", sequence: 2 }]);
  });
});

describe("the window of a client", () => {
  test("accepts overtaken requests and refuses those below its floor (rule P8)", () => {
    const harness = new Harness();
    const ends = harness.order(
      0,
      [10, 12, 11, 13, 14, 5, 10].map((at) => requestOf(`${at}`, at)),
    );
    expect(ends.map(({ type }) => type).join(" ")).toBe("executed executed executed executed executed refused refused");
    expect(ends.at(-1)).toEqual({ type: "refused", reason: "stale_timestamp" });
  });

  test("drops the oldest timestamps when its node exceeds its quota", () => {
    const harness = new Harness();
    harness.order(0, [requestOf("old", 1, "a")]);
    harness.order(
      0,
      Array.from({ length: 12 }, (_, i) => requestOf(`${i}`, i + 1, i % 2 === 0 ? "b" : "c")),
    );
    expect(harness.order(0, [requestOf("old", 1, "a")])).toEqual([{ type: "refused", reason: "stale_timestamp" }]);
    expect(harness.order(0, [requestOf("new", 2, "a")])[0]?.type).toBe("executed");
  });

  test("counts only against its own node's client limit", () => {
    const harness = new Harness();
    const ends = harness.order(
      3,
      ["a", "b", "c", "d"].map((name) => requestOf(name, 1, name)),
    );
    expect(ends.at(-1)).toEqual({ type: "refused", reason: "too_many_clients" });
    expect(harness.order(0, [requestOf("d", 1, "d")])[0]?.type).toBe("executed");
  });

  test("stays within its size limit", () => {
    const clients = new Clients(4, { maxClientTimestamps: 4, maxNodeTimestamps: 10, maxNodeClients: 3 });
    const client = { type: "vouched", name: "a" } as const;
    for (let i = 1; i <= 1_000; i++)
      clients.remember(0, client, { timestamp: i, sequence: i, leaf: new Uint8Array(32) });
    expect(clients.lookUp(0, client, 996, new Uint8Array(32))).toBe("stale_timestamp");
    expect(clients.lookUp(0, client, 997, new Uint8Array(32))).toMatchObject({ sequence: 997 });
  });
});

describe("a batch", () => {
  // Rule P9.
  test("executes each node's bundles in order and skips out-of-order ones", () => {
    const harness = new Harness();
    expect(harness.order(0, [requestOf("b", 2)], 2)).toEqual([]);
    expect(harness.order(0, [requestOf("a", 1)], 1).length).toBe(1);
    expect(harness.order(0, [requestOf("a", 1)], 1)).toEqual([]);
    expect(harness.order(0, [requestOf("b", 2)], 2).length).toBe(1);
    expect(harness.ledger.lastBundle(0)).toBe(2);
    expect(harness.executions.map(({ firstSequence, entries }) => [firstSequence, entries])).toEqual([
      [1, 0],
      [1, 1],
      [2, 0],
      [2, 1],
    ]);
  });

  test("never moves time backwards, even if the primary does (rule P8)", () => {
    const harness = new Harness();
    for (const timeMs of [50, 20, 60]) harness.order(0, [requestOf(`${timeMs}`, timeMs)], undefined, timeMs);
    expect(harness.executions.map(({ timeMs }) => timeMs)).toEqual([50, 50, 60]);
  });
});

describe("a saved state", () => {
  const bounds = { maxClientTimestamps: 4, maxNodeTimestamps: 10, maxNodeClients: 3 };
  const program = { apply: (operation: Uint8Array) => operation };
  const ledgerOf = (executions: BatchExecution[]): Ledger => {
    return new Ledger({
      sha256,
      initialValidators: initialValidators(4),
      program,
      onExecuted: (each) => void executions.push(each),
      bounds,
    });
  };
  const batches = Array.from({ length: 60 }, (_, i) => {
    const requests = [
      requestOf(`a${i}`, 1 + ((i * 7) % 40)),
      signed(i % 3, 1 + (i % 9)),
      requestOf("b", i + 1, "other"),
    ];
    const bundle = makeBundle(sha256, { replica: i % 4, number: 1 + Math.floor(i / 4), requests, signature });
    return makeBatch(sha256, i, [bundle]);
  });

  test("from any point continues exactly like the original ledger", () => {
    const whole: BatchExecution[] = [];
    const ledger = ledgerOf(whole);
    const states = batches.map((batch) => {
      const state = ledger.save().slice();
      ledger.execute(batch);
      return state;
    });
    for (const at of [0, 1, 13, 32, 47]) {
      const rest: BatchExecution[] = [];
      const restored = ledgerOf(rest);
      restored.restore(states[at]!);
      expect(restored.executed).toBe(at);
      for (const batch of batches.slice(at)) restored.execute(batch);
      expect(rest).toEqual(whole.slice(at, batches.length));
      expect(restored.save()).toEqual(savedAfter(batches));
    }
  });

  test("is refused if it is damaged or has a different validator count", () => {
    const ledger = ledgerOf([]);
    for (const batch of batches) ledger.execute(batch);
    const state = ledger.save().slice();
    expect(() => ledgerOf([]).restore(state.subarray(0, -1))).toThrow(DecodeError);
    const others = new Ledger({
      sha256,
      initialValidators: initialValidators(5),
      program,
      onExecuted: () => {},
      bounds,
    });
    expect(() => others.restore(state)).toThrow(DecodeError);
  });

  function savedAfter(executed: typeof batches): Uint8Array {
    const ledger = ledgerOf([]);
    for (const batch of executed) ledger.execute(batch);
    return ledger.save();
  }
});
