import { expect, test } from "bun:test";
import { join } from "node:path";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { lateError } from "../../../src/node/server/plumbing/dispatch/stalls.ts";
import { NodeChoice } from "../../support/cluster/node-choice.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { TortureClient } from "../../torture/client.ts";
import { History } from "../../torture/history.ts";
import { deleteQueue } from "../../torture/workload/pipelines/native.ts";

// A retry within one history record would hide a node that applies a write which it has refused.
test.each([
  ["a client", (client: TortureClient) => client.send("cache.delete", { key: "k" })],
  ["a pipeline", (client: TortureClient) => deleteQueue(client, "q")],
])("%s records the refusal of a late write, and does not repeat it", async (_, write) => {
  const { code, message } = lateError();
  let requests = 0;
  await using node = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => (++requests > 1 ? Response.json({}) : Response.json({ error: { code, message } }, { status: 503 })),
  });
  using folder = temporaryDirectory();
  const history = new History(join(folder.path, "history.jsonl"));
  const nodes = new NodeChoice([{ id: "node1", url: node.url.origin }]);
  const record = await write(new TortureClient("c1", new Prng(1), { history, nodes, stopping: false }));
  await history.close();
  expect({ ...record, requests }).toMatchObject({ outcome: "error", code, requests: 1 });
});
