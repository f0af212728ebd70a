import { expect, test } from "bun:test";
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";

test.if(has("posix")).each<[string, (path: string) => void]>([
  ["deleted", (path) => rmSync(path, { recursive: true })],
  ["moved", (path) => renameSync(path, `${path}.old`)],
  ["deprived of its log", (path) => rmSync(join(path, "wal"), { recursive: true })],
])("a node stops and names the cause when its data directory is %s", async (_, lose) => {
  let exit: { code: number | null; lastLine: string } | undefined;
  await using cluster = await ProcessCluster.start({
    size: 1,
    onOwnExit: (_, code, lastLine) => (exit = { code, lastLine }),
  });
  success(await cluster.client("node1").acquire("a"));
  const { dataDirectory } = cluster.node("node1");
  lose(dataDirectory);
  await eventually(() => exit !== undefined, { what: "the node stops" });
  expect(exit).toEqual({ code: 1, lastLine: expect.stringContaining(`${dataDirectory} was deleted or replaced`) });
});
