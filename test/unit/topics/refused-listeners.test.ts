/** What the listeners of topics and stores do when a node refuses their reads. */
import { describe, expect, test } from "bun:test";
import { refusalError } from "../../../src/library/client/errors.ts";
import type { Cluster } from "../../../src/library/client/index.ts";
import { LossyMemory } from "../../support/client/lossy-memory.ts";

const NODE = "http://memory.invalid:8001";
const REVOKED = refusalError(NODE, 401, { code: "unauthorized", message: "revoked" });
const FULL = refusalError(NODE, 429, { code: "limit", message: "full", details: { limit: "maxObservers" } });

type Hook = (value: unknown) => void;

describe.each([
  {
    read: "topics.read",
    listen: (cluster: Cluster, handler: Hook, onError: Hook) => cluster.topic("t").listen(handler, { onError }),
    write: (cluster: Cluster) => cluster.topic("t").publish("news"),
  },
  {
    read: "stores.changes",
    listen: (cluster: Cluster, handler: Hook, onError: Hook) => cluster.store("s").listen(handler, { onError }),
    write: (cluster: Cluster) => cluster.store("s").set("k", "news"),
  },
])("a listener of $read", ({ read, listen, write }) => {
  async function refusedWith(memory: LossyMemory, refusal: Error) {
    const errors: unknown[] = [];
    const seen: unknown[] = [];
    memory.fate = ({ name, input }) => (name === read && Number(input["wait"]) > 0 ? refusal : "served");
    const listener = await listen(
      memory.cluster,
      (data) => seen.push(data),
      (error) => errors.push(error),
    );
    const closed = listener.closed.catch((error: unknown) => error);
    await memory.pass(2_000);
    return { errors, seen, closed };
  }

  test("ends when its token is revoked", async () => {
    await using memory = new LossyMemory();
    const { errors, closed } = await refusedWith(memory, REVOKED);
    expect(errors).toMatchObject([{ code: "unauthorized" }]);
    expect(await closed).toMatchObject({ code: "unauthorized" });
  });

  test("reports a node that has no room for it, and goes on once there is room", async () => {
    await using memory = new LossyMemory();
    const { errors, seen } = await refusedWith(memory, FULL);
    expect(errors[0]).toMatchObject({ code: "limit", details: { limit: "maxObservers" } });
    await write(memory.other);
    memory.fate = () => "served";
    await memory.pass(2_000);
    expect(JSON.stringify(seen)).toContain("news");
  });
});
