import { describe, expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { Interrupt } from "../../../../src/core/kernel/interrupt.ts";
import { endWaits, untilStop } from "../../../../src/node/server/plumbing/dispatch/waits.ts";

describe("untilStop", () => {
  test("gives up when the node stops", async () => {
    const interrupt = new Interrupt();
    const waiting = untilStop(new Promise(() => {}), interrupt);
    endWaits([interrupt]);
    await expect(waiting).rejects.toMatchObject({ code: "outcome_unknown" });
  });

  test("goes on when only the client has left", async () => {
    const interrupt = new Interrupt();
    const work = Promise.withResolvers();
    const waiting = untilStop(work.promise, interrupt);
    interrupt.abort();
    work.resolve("done");
    expect(await waiting).toBe("done");
  });

  test("leaves no listener that would keep the result or the error alive", async () => {
    const { signal } = new AbortController();
    expect(await untilStop(Promise.resolve("done"), signal)).toBe("done");
    await expect(untilStop(Promise.reject(new Error("failed")), signal)).rejects.toThrow("failed");
    expect(getEventListeners(signal, "abort")).toEqual([]);
  });
});
