import { expect, test } from "bun:test";
import { withPublishedPorts } from "../../../../src/node/server/features/cluster/published-ports.ts";
import { dialPlainly } from "../../../../src/node/server/plumbing/outgoing/http-request.ts";

test.each([
  ["0.0.0.0", "127.0.0.1", "127.0.0.1:8002", "node2:8002"],
  ["::", "localhost", "localhost:8002", "node2:8002"],
  ["0.0.0.0", "127.0.0.1", "two.test:8002", "two.test:8002"],
  ["0.0.0.0", "127.0.0.1", "localhost:8004", "localhost:8004"],
  ["127.0.0.1", "127.0.0.1", "127.0.0.1:8002", "127.0.0.1:8002"],
  ["0.0.0.0", "node1", "127.0.0.1:8002", "127.0.0.1:8002"],
])("a node on %s that advertises %s dials the member %s at %s", async (listen, advertise, address, dialed) => {
  const own = { listen: { host: listen, port: 8001 }, advertise: { host: advertise, port: 8001 } };
  const dial = withPublishedPorts(dialPlainly, own, () => [
    { peerAddress: "node3:9001" },
    { address: "localhost:8004", peerAddress: "127.0.0.1:9004" },
    { address, peerAddress: "node2:9001" },
  ]);
  expect(await dial(`http://${address}`, (url) => Promise.resolve(url))).toBe(`http://${dialed}`);
});
