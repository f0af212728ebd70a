import { describe, expect, test } from "bun:test";
import { Ingress } from "../../../../src/node/engine/consensus/ingress.ts";

/** An ingress with numbered operations, a leader that only records proposals, and a manual clock. */
class IngressHarness {
  /** How often each operation was proposed. */
  readonly proposed = new Map<number, number>();
  private nowMs = 0;
  private readonly ingress = new Ingress<string, string>(7, {
    encode: ({ command }) => new TextEncoder().encode(command),
    register: "register",
    cancel: (_ingress, sequence) => `cancel ${sequence}`,
    isStale: () => false,
  });

  constructor() {
    this.ingress.pump(0, ({ sequence }) => {
      this.ingress.outcome(sequence, "registered");
      return "sent";
    });
  }

  submit(count: number): number[] {
    return Array.from({ length: count }, () => this.ingress.submit("x", this.nowMs, {}, () => {}) ?? 0);
  }

  apply(sequence: number | undefined): void {
    this.ingress.outcome(sequence ?? 0, "done");
  }

  /** Reports the operation as applied and waiting. */
  queue(sequence: number): void {
    this.ingress.outcome(sequence, undefined);
  }

  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 10) {
      this.ingress.sweep(this.nowMs);
      this.ingress.pump(this.nowMs, ({ sequence }) => {
        this.proposed.set(sequence, (this.proposed.get(sequence) ?? 0) + 1);
        return "sent";
      });
    }
  }
}

describe("an operation without an outcome", () => {
  test("is not proposed again while a lagging log makes progress", () => {
    const harness = new IngressHarness();
    const sequences = harness.submit(12);
    for (let i = 0; i < 9; i++) {
      harness.pass(500);
      harness.apply(sequences[i]);
    }
    expect([...harness.proposed.values()]).toEqual(Array.from({ length: 12 }, () => 1));
  });

  test("is proposed again when a later operation overtakes it", () => {
    const harness = new IngressHarness();
    const [lost = 0, later = 0] = harness.submit(2);
    harness.pass(100);
    harness.apply(later);
    harness.pass(1_000);
    expect([harness.proposed.get(lost), harness.proposed.get(later)]).toEqual([2, 1]);
  });

  test("is proposed again when outcomes stop arriving", () => {
    const harness = new IngressHarness();
    const [first, second = 0] = harness.submit(2);
    harness.pass(300);
    harness.apply(first);
    harness.pass(800);
    expect(harness.proposed.get(second)).toBe(1);
    harness.pass(400);
    expect(harness.proposed.get(second)).toBe(2);
  });

  test("is proposed again when only queued operations get outcomes", () => {
    const harness = new IngressHarness();
    const queued = harness.submit(10);
    harness.pass(100);
    for (const sequence of queued) harness.queue(sequence);
    const [lost = 0] = harness.submit(1);
    for (const sequence of queued.slice(0, 4)) {
      harness.pass(500);
      harness.apply(sequence);
    }
    expect(harness.proposed.get(lost)).toBe(2);
  });
});
