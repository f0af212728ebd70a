import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const KEYS = 60_000;

test("an import outlasts the death of its node and its shard's leader, and an export has every key", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  const all = nodes.ids.map((id) => nodes.url(id));
  await using cluster = connect(all);
  await cluster.call("stores.set", { store: "s", key: "first", value: 0 });
  const ring = await cli(["ring", "show", "s", "--json", "--url", all.join()]);
  const { leader } = (JSON.parse(ring.stdout) as { shards: { leader: string }[] }).shards[0]!;
  const url = [...new Set([nodes.url(leader), ...all])].join();
  const lines = Array.from({ length: KEYS }, (_, at) => `{"key":"k${1_000_000 + at}","value":${at}}\n`).join("");

  const imported = cli(["store", "import", "s", "--json", "--url", url], { input: () => new Blob([lines]).stream() });
  const size = async (): Promise<number> => (await cluster.call("stores.stats", { store: "s" })).keys;
  await eventually(async () => (await size()) > 1, { what: "the first batch" });
  await nodes.kill(leader);

  expect(await imported).toMatchObject({ code: 0, stderr: "" });
  const { stdout } = await cli(["store", "export", "s", "--prefix", "k", "--url", url]);
  expect(stdout.includes(`\n${lines}{"end"`)).toBe(true);
});
