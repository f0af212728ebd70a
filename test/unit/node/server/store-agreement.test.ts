import { describe, expect, test } from "bun:test";
import { StoreAgreement } from "../../../../src/node/server/features/queues/store-agreement.ts";

const HERE = "redis://here:6379";

describe("the queue store of a cluster", () => {
  function agreement(own: string, ...connected: { nodeId: string; queueStore?: string }[]) {
    const said: string[] = [];
    const note = (level: string) => (_: object, text: string) => void said.push(`${level}: ${text}`);
    const log = { debug: note("debug"), info: note("info"), warn: note("warn"), error: note("error") };
    return { said, stores: new StoreAgreement(own, log, () => connected) };
  }

  // Rule U2.
  test("is unavailable while a connected node uses another kind of store", () => {
    const odd = { nodeId: "node3", queueStore: "embedded" };
    const { stores } = agreement(HERE, { nodeId: "node2", queueStore: HERE }, odd);
    expect(stores.conflict()).toBe(
      `node3 has its queues in the cluster itself and this node in ${HERE}: give all nodes the same --queue-store.`,
    );
    expect(agreement("embedded", odd, { nodeId: "node4" }).stores.conflict()).toBeUndefined();
  });

  test("may be one Redis under two names, which gives one warning", () => {
    const { stores, said } = agreement(HERE, { nodeId: "node2", queueStore: "redis://10.0.0.1:6379" });
    expect(stores.conflict()).toBeUndefined();
    stores.heard("node2", "redis://10.0.0.1:6379");
    stores.heard("node2", "redis://10.0.0.1:6379");
    stores.heard("node3", HERE);
    expect(said).toEqual([expect.stringMatching(/^warn: /)]);
    stores.heard("node2", "embedded");
    expect(said[1]).toStartWith("error: queues are unavailable");
  });
});
