/** `certificate: false` against nodes before 0.7.0, which refuse that field. */
import { expect, test } from "bun:test";
import { connect, type Ledger } from "../../../../src/library/client/index.ts";

const VIEW = { cluster_id: "c", node_id: "node1", members: [], groups: [{ leader: "node1", term: 1 }] };
const EXECUTED = { status: "executed", sequence: 1, view: 0, digest: "ab", result: {}, certificate: {} };
const failure = (status: number, code: string, message = code) =>
  Response.json({ error: { code, message } }, { status, headers: status === 400 ? {} : { "retry-after": "0" } });
const refusal = () => failure(400, "bad_request", "certificate: unknown field");

/** Submits once, to a node that gives these replies in turn. */
async function submitted(...replies: Response[]) {
  const queries: URLSearchParams[] = [];
  const fetch = async (url: string) => {
    if (!url.includes("/pbft/")) return Response.json(VIEW);
    queries.push(new URL(url).searchParams);
    return replies.shift()!;
  };
  await using cluster = connect("127.0.0.1:1", { transport: "http", fetch });
  const result = await cluster.ledger.submit({ a: 1 }, { certificate: false }).catch((error: unknown) => error);
  return { result, queries };
}

test("an old node gets the request again without the field, and its certificate is dropped", async () => {
  const { result, queries } = await submitted(refusal(), Response.json(EXECUTED));
  expect(result).toStrictEqual({ sequence: 1, view: 0, digest: "ab", operation: { a: 1 }, result: {} });
  expect(queries.map((query) => query.get("certificate"))).toEqual(["false", null]);
});

test("a retry that reaches an old node keeps its identity", async () => {
  const { result, queries } = await submitted(failure(504, "outcome_unknown"), refusal(), Response.json(EXECUTED));
  expect(result).toMatchObject({ sequence: 1 });
  expect(new Set(queries.map((query) => `${query.get("client")} ${query.get("timestamp")}`)).size).toBe(1);
});

test("an unknown outcome stays unknown if the old node then refuses the entry", async () => {
  const { result } = await submitted(failure(504, "outcome_unknown"), refusal(), failure(400, "bad_request"));
  expect(result).toMatchObject({ outcome: "unknown", details: { identity: expect.anything() } });
});

test("a wrapper that was written for 0.6.0 still has the type of a ledger", async () => {
  await using cluster = connect("127.0.0.1:1", { transport: "http", fetch: async () => failure(400, "bad_request") });
  const { ledger } = cluster;
  const wrapped: Ledger = { ...ledger, submit: (operation, options) => ledger.submit(operation, options) };
  expect(await wrapped.submit({}).catch((error: unknown) => error)).toMatchObject({ code: "bad_request" });
});
