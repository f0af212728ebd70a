/** The command and a joining node send a token to another machine only over TLS, unless a URL says http://. */
import { expect, test } from "bun:test";
import { type ClusterStatus, memberTarget } from "../../../src/cli/support/cluster/cluster-client.ts";
import { nodeConfiguration } from "../../../src/node/settings/node-configuration.ts";

test.each([
  ["http://127.0.0.1:1", "secret", "https://db.test:2"],
  ["http://127.0.0.1:1", undefined, "http://db.test:2"],
  ["http://db.test:1", "secret", "http://db.test:2"],
])("from %s with the token %p, another member is reached at %s", (url, token, expected) => {
  const member = { node_id: "b", address: "db.test:2" } as ClusterStatus["members"][number];
  expect(memberTarget({ url, token }, { node_id: "a" } as ClusterStatus, member)?.url).toBe(expected);
});

test.each([
  ["db.test:1", "https://db.test:1"],
  ["http://db.test:1", "http://db.test:1"],
  ["127.0.0.1:1", "http://127.0.0.1:1"],
])("with a token, --join %s means %s", (join, expected) => {
  expect(nodeConfiguration({ join }, { MUFAKAT_TOKEN: "secret" }).configuration.join).toBe(expected);
});
