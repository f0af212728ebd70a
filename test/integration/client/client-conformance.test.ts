import { afterAll, beforeAll, describe } from "bun:test";
import { readFileSync } from "node:fs";
import { connect } from "../../../src/library/client/index.ts";
import { clientSuites } from "../../conformance/client/subject.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";

let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3, ledger: true, flags: SLOW_HEARTBEATS });
  await nodes.featureLevelRaised();
});
afterAll(() => nodes[Symbol.asyncDispose]());

for (const [area, describeArea] of await clientSuites()) {
  describe.each(["http", "connection"] as const)(`${area} over %s`, (transport) => {
    let clients = 0;
    describeArea({
      connect: (options) => connect(nodes.url(`node${1 + (clients++ % 3)}`), { transport, ...options }),
      genesis: () => readFileSync(nodes.genesis, "utf8"),
    });
  });
}
