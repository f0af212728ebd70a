/** The bounds of queues came with 0.5.0. A node of an earlier release could not read them, so they wait for the level. */
import { expect } from "bun:test";
import type { NodeClient } from "../../cluster/node-client.ts";
import { retryingCaller } from "./handles.ts";

const SETTINGS = "/queue/bounded/settings";
const DEFAULTS = "/queues/defaults";

/** @param node runs this version, in a cluster at the level of a release before 0.5.0 */
export async function expectBoundsRefused(node: NodeClient): Promise<void> {
  for (const path of [SETTINGS, DEFAULTS]) {
    for (const body of [{ max_messages: 1 }, { max_bytes: 1 }]) {
      const reply = await node.call("PUT", path, { body });
      expect(reply, path).toMatchObject({ status: 503, body: { error: { code: "feature_level" } } });
    }
  }
}

/** Checks that any refused changes have left nothing, and that a queue's own bound and the default now hold. */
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
