import { expect, test } from "bun:test";
import { withRelay } from "../../../../src/node/server/features/cluster/relay.ts";
import { dialPlainly, RELAY_HEADER } from "../../../../src/node/server/plumbing/outgoing/http-request.ts";
import { has } from "../../../support/needs.ts";

/** Relays a request that arrived with `scheme` to a member that advertises `localhost` and has no TLS. */
async function relayToPlainMember(scheme: string, linkedIp?: string) {
  const tokens: (string | null)[] = [];
  await using member = Bun.serve({
    hostname: linkedIp ?? "127.0.0.1",
    port: 0,
    fetch: ({ headers }) => Response.json({ requests: tokens.push(headers.get("authorization")) }),
  });
  const members = [{ nodeId: "node2", connected: true, address: `localhost:${member.port}` }];
  const group = { status: () => ({ nodeId: "node1", members }) };
  const run = withRelay((() => "not relayed") as never, group as never, dialPlainly, () => linkedIp);
  const request = new Request(`${scheme}://127.0.0.1/cluster`, { headers: { [RELAY_HEADER]: "node2" } });
  const context = { request, requester: { token: "secret" } };
  const reply: unknown = await Promise.resolve(
    run({ name: "cluster.status", retry: "read" } as never, {} as never, context as never),
  ).catch((error: unknown) => error);
  return { reply, tokens };
}

test("a request without TLS is relayed with its token", async () => {
  expect(await relayToPlainMember("http")).toEqual({ reply: { requests: 1 }, tokens: ["Bearer secret"] });
});

test("a token that arrived over TLS is not passed on in clear text", async () => {
  const { reply, tokens } = await relayToPlainMember("https");
  expect(tokens).toEqual([]);
  expect(reply).toMatchObject({ code: "not_ready", message: expect.stringContaining("node2 has no TLS") });
});

test.if(has("loopback range"))(
  "a member is reached where its peer link is, although its name leads elsewhere",
  async () => {
    expect((await relayToPlainMember("http", "127.0.0.2")).reply).toEqual({ requests: 1 });
  },
);
