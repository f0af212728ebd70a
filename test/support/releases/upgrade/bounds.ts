import { expect } from "bun:test";
import type { NodeClient } from "../../cluster/node-client.ts";
import { retryingCaller } from "./handles.ts";

const SETTINGS = "/queue/bounded/settings";
const DEFAULTS = "/queues/defaults";

/** Checks that a queue's own bound and the default hold. */
export async function expectBoundsWork(node: NodeClient): Promise<void> {
  const call = retryingCaller(node);
  const expectFull = async (queue: string) => {
    const reply = await node.call("POST", `/queue/${queue}`, { body: "one too many" });
    expect(reply).toMatchObject({ status: 429, body: { error: { details: { limit: "queueMaxMessages" } } } });
  };
  for (const queue of ["bounded", "by-default"]) for (const data of [1, 2]) await call("POST", `/queue/${queue}`, data);
  await call("PUT", SETTINGS, { max_messages: 2 });
  await expectFull("bounded");
  await call("PUT", DEFAULTS, { max_messages: 2 });
  await expectFull("by-default");
}
