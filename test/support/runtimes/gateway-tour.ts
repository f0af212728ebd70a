import { expect } from "bun:test";
import type { ErrorBody } from "../../../src/api/errors.ts";

export const token = "a secret of this test";

export type Ask = (path: string, init?: RequestInit) => Response | Promise<Response>;

/** @returns the response's status and body */
export async function send(ask: Ask, method: string, path: string, body?: string): Promise<[number, string]> {
  const headers = { authorization: `Bearer ${token}` };
  const response = await ask(path, { method, headers, ...(body === undefined ? {} : { body }) });
  return [response.status, await response.text()];
}

/** Uses a lock, a queue and a key of this name through a gateway. */
export async function expectGatewayWorks(ask: Ask, name: string): Promise<void> {
  expect((await ask("/locks")).status).toBe(401);
  const [granted, grant] = await send(ask, "POST", `/lock/${name}?owner=a&ttl=60`);
  expect([granted, JSON.parse(grant)]).toEqual([200, expect.objectContaining({ status: "acquired", owner: "a" })]);
  const [refused, refusal] = await send(ask, "POST", `/v1/lock/${name}?owner=b&timeout=0`);
  expect([refused, (JSON.parse(refusal) as ErrorBody).error.code]).toEqual([423, "lock_held"]);

  // An integer that a JavaScript number cannot represent must survive the round trip.
  const data = '{"id":12345678901234567890}';
  expect((await send(ask, "POST", `/queue/${name}`, data))[0]).toBe(200);
  const [received, message] = await send(ask, "GET", `/queue/${name}?wait=10`);
  expect([received, message]).toEqual([200, expect.stringContaining(data)]);

  const minimal = { authorization: `Bearer ${token}`, prefer: "return=minimal", "content-type": "application/json" };
  await send(ask, "POST", `/queue/${name}`, '"short"');
  const short = await (await ask(`/queue/${name}?wait=10`, { headers: minimal })).json();
  expect(short).toMatchObject({ data: "short", ack_token: expect.any(String) });
  expect(short).not.toHaveProperty("message");
  const written = await ask(`/cache/${name}`, { method: "POST", headers: minimal, body: '{"data":1}' });
  expect(written.status).toBe(200);
  expect(await written.json()).not.toHaveProperty("new_data");

  expect((await send(ask, "PUT", `/cache/${name}`, "as it is"))[0]).toBe(200);
  expect(await send(ask, "GET", `/cache/${name}`)).toEqual([200, "as it is"]);
  // The gateway must forward these headers so that the node can refuse partial and compressed values.
  for (const header of ["Content-Range", "Content-Encoding"]) {
    const headers = { authorization: `Bearer ${token}`, [header]: header === "Content-Range" ? "bytes 3-4/5" : "gzip" };
    expect((await ask(`/cache/${name}`, { method: "PUT", headers, body: "is" })).status).toBe(400);
  }

  expect((await send(ask, "POST", `/lock/${name}?ttl=none`))[0]).toBe(400);
  expect((await send(ask, "POST", "/cluster/transfer"))[0]).toBe(403);
}
