import { describe, expect, test } from "bun:test";
import { ed25519Signer, newEd25519KeyPair } from "../../../src/node/io/crypto/ed25519.ts";
import { requestBytes } from "../../../src/core/pbft/statement.ts";
import { NotProvenError, TextVerifier } from "../../../src/node/server/features/ledger/verify-text.ts";
import { appOver } from "../../support/http/app.ts";
import { LedgerHosts } from "../../support/ledger/ledger-hosts.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";

const hosts = new LedgerHosts(4, { runs: true });
const apps = hosts.nodes.map((_, place) => {
  return appOver(new ScriptedControlGroup(), undefined, undefined, undefined, hosts.service(place)).app;
});

async function ask(place: number, method: string, path: string, body?: string) {
  const response = await apps[place]!.request(path, { method, ...(body !== undefined && { body }) });
  const text = await response.text();
  return { status: response.status, text, body: JSON.parse(text) as Record<string, unknown> };
}

const submit = (place: number, body: string, query = "") => ask(place, "POST", `/pbft/request${query}`, body);

async function* streamOf(text: string | Uint8Array): AsyncGenerator<Uint8Array> {
  yield typeof text === "string" ? new TextEncoder().encode(text) : text;
}

const verify = (text: string | Uint8Array) => new TextVerifier(hosts.genesis).verify(streamOf(text));

/** Reprints JSON with sorted keys, as `jq -S` and jsonb columns do. */
function reordered(text: string, space = 2): string {
  const sorted = (_name: string, value: unknown) =>
    typeof value === "object" && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  return JSON.stringify(JSON.parse(text), sorted, space);
}

async function isRefused(text: string): Promise<boolean> {
  try {
    await verify(text);
    return false;
  } catch (error) {
    if (!(error instanceof NotProvenError)) throw error;
    return true;
  }
}

describe("POST /pbft/request", () => {
  // Rule P7.
  test("returns a valid proof that any changed character invalidates", async () => {
    const { text } = await submit(1, '{"operation":"transfer","amount":100}');
    expect(await verify(text)).toMatchObject({ type: "entry", node: "node2" });
    for (let at = 0; at < text.length; at++) {
      const changed = text.slice(0, at) + (text[at] === "1" ? "2" : "1") + text.slice(at + 1);
      if (!(await isRefused(changed))) throw new Error(`${text.slice(at - 20, at)} → ${changed.slice(at, at + 9)}`);
    }
  }, 60_000);

  test("rejects an Idempotency-Key, which would not prevent duplicates", async () => {
    const before = hosts.node(1).host.sequence;
    const headers = { "Idempotency-Key": "k" };
    const response = await apps[1]!.request("/pbft/request", { method: "POST", body: "{}", headers });
    expect([response.status, await response.text()]).toEqual([
      400,
      expect.stringContaining("`client` and `timestamp`"),
    ]);
    expect(hosts.node(1).host.sequence).toBe(before);
  });

  test.each([
    ["a list", "[1]", "", 400, "bad_request"],
    ["a list of objects after white space", " \n[{}]", "", 400, "bad_request"],
    ["a number", "1", "", 400, "bad_request"],
    ["no JSON", "{", "", 400, "bad_request"],
    ["an object of over 64 KiB", JSON.stringify({ a: "x".repeat(65_536) }), "", 413, "too_large"],
    ["a client without a timestamp", "{}", "?client=a", 400, "bad_request"],
    ["a timestamp without a client", "{}", "?timestamp=1", 400, "bad_request"],
    ["a key without a signature", "{}", `?public_key=${"00".repeat(32)}&timestamp=1`, 400, "bad_request"],
    [
      ...[
        "an invalid signature",
        "{}",
        `?public_key=${newEd25519KeyPair().publicKey.toHex()}&signature=${"00".repeat(64)}&timestamp=1`,
      ],
      ...[403, "bad_signature"],
    ] as const,
  ])("refuses %s", async (_what, body, query, status, code) => {
    const before = hosts.node(0).host.sequence;
    expect(await submit(0, body, query)).toMatchObject({ status, body: { error: { code } } });
    expect(hosts.node(0).host.sequence).toBe(before);
  });

  test("accepts any JSON object and stores it verbatim", async () => {
    const { body } = await submit(3, ' \r\n\t{ "operation": 1e2 }');
    expect(body).toMatchObject({ certificate: { operation: { text: ' \r\n\t{ "operation": 1e2 }' } } });
  });

  test("includes a client's signature in the proof, and rejects it for another request", async () => {
    const keys = newEd25519KeyPair();
    const body = '{"signed":true}';
    const bytes = requestBytes(hosts.genesis.clusterId, 7, new TextEncoder().encode(body));
    const query = `?public_key=${keys.publicKey.toHex()}&signature=${ed25519Signer(keys)(bytes).toHex()}&timestamp=7`;
    const first = await submit(0, body, query);
    expect(first.body).toMatchObject({ certificate: { public_key: keys.publicKey.toHex() } });
    expect(await verify(first.text)).toMatchObject({ type: "entry" });
    expect((await submit(3, body, query)).body["sequence"]).toBe(first.body["sequence"]);
    const replayed = await submit(0, '{"signed":false}', query);
    expect(replayed).toMatchObject({ status: 403, body: { error: { code: "bad_signature" } } });
  });

  test("rejects a timestamp below the client's window (rule P8)", async () => {
    const { body } = await submit(2, "{}", "?client=late&timestamp=5");
    expect(body).toMatchObject({ status: "executed" });
    const other = await submit(2, '{"b":1}', "?client=late&timestamp=5");
    expect(other).toMatchObject({ status: 409, body: { error: { code: "timestamp_reused" } } });
  });
});

describe("a receipt", () => {
  const body = '{"z":{"b":1.0,"a":[2]},"id":12345678901234567890,"a":"ü"}';
  const receipts = async () => {
    const submitted = await submit(0, body);
    const sequence = String(submitted.body["sequence"]);
    const [entry, proof] = await Promise.all(
      ["log", "proof"].map((path) => ask(1, "GET", `/pbft/${path}/${sequence}`)),
    );
    return [submitted.text, entry!.text, proof!.text];
  };

  test("still proves its entry after being reformatted", async () => {
    for (const text of await receipts()) {
      for (const changed of [reordered(text), reordered(text, 0), `\ufeff${text}\r\n`, `[${text}]`]) {
        expect(await verify(changed)).toMatchObject({ type: "entry", node: "node1" });
      }
      expect(text).toContain(JSON.stringify(body));
    }
  });

  test("is rejected if even one digit was changed", async () => {
    const [submitted = "", entry = ""] = await receipts();
    const shown = entry.replace('"id":12345678901234567890,"a"', '"id":12345678901234567891,"a"');
    await expect(verify(shown)).rejects.toThrow(
      "the text was changed: its operation is not the one that the validators signed.",
    );
    const signed = submitted.replace('\\"id\\":1', '\\"id\\":2');
    await expect(verify(signed)).rejects.toThrow(
      "the entry is not the text that the validators signed: it was changed afterwards.",
    );
  });

  test("is refused with the reason when it cannot be read", async () => {
    const [text = ""] = await receipts();
    await expect(verify(Buffer.from(text, "utf16le"))).rejects.toThrow("this is not UTF-8 text: ");
    await expect(verify(text.slice(0, -1))).rejects.toThrow("this is not JSON: line 1, column ");
    await expect(verify(`${text}\n${text}`)).rejects.toThrow("this is more than one proof: check one at a time.");
    await expect(verify(new Uint8Array(100_000))).rejects.toThrow("this is not UTF-8 text: ");
    await expect(verify("\n")).rejects.toThrow("this is empty: nothing is proven.");
  });
});

describe("the whole ledger", () => {
  test("is read in pages, and checked from its first entry on", async () => {
    for (let i = 0; i < 20; i++) await submit(i % 4, `{"i":${i}}`);
    const lines: string[] = [];
    for (let next: number | undefined = 1; next !== undefined;) {
      const { body } = await ask(1, "GET", `/pbft/batches?from=${next}&limit=7`);
      lines.push(...(body["batches"] as unknown[]).map((batch) => JSON.stringify(batch)));
      next = body["next"] as number | undefined;
    }
    const proven = await verify(lines.join("\n"));
    expect(proven).toEqual({ type: "log", batches: lines.length, entries: hosts.node(1).host.sequence });
    for (const changed of [lines.map((line) => reordered(line)).join("\n"), reordered(`[${lines.join(",")}]`)]) {
      expect(await verify(changed)).toEqual(proven);
    }
    expect(await isRefused(lines.slice(1).join("\n"))).toBe(true);
    expect(await isRefused(lines.join("\n").replace('{\\"i\\":7}', '{\\"i\\":8}'))).toBe(true);
    const digit = lines.join("\n").indexOf('"signature":"', 2_000) + 20;
    const text = lines.join("\n");
    expect(await isRefused(text.slice(0, digit) + (text[digit] === "0" ? "1" : "0") + text.slice(digit + 1))).toBe(
      true,
    );
  });

  test("proves each entry on its own and against the newest checkpoint", async () => {
    for (const path of ["/pbft/log/3", "/pbft/proof/3"]) {
      const { text, body } = await ask(2, "GET", path);
      expect(body["sequence"]).toBe(3);
      expect(await verify(text)).toMatchObject({ type: "entry" });
    }
    const { body } = await ask(2, "GET", "/pbft/proof/3");
    expect(body["checkpoint"]).toBeGreaterThan(0);
    const page = await ask(2, "GET", "/pbft/log?from=3&limit=2");
    expect(page.body).toMatchObject({ entries: [{ sequence: 3 }, { sequence: 4 }], next: 5 });
    expect(await ask(2, "GET", "/pbft/log/0")).toMatchObject({ status: 400 });
    expect(await ask(2, "GET", "/pbft/log/99999")).toMatchObject({ status: 404 });
  });
});

describe("POST /pbft/simulate-byzantine", () => {
  const lying = new LedgerHosts(4);
  const group = new ScriptedControlGroup();
  const liars = [0, 1].map((place) => {
    const service = lying.service(place, { chaos: true });
    return appOver(group, undefined, undefined, undefined, service).app;
  });
  const ask = async (body?: string) => {
    const response = await liars[0]!.request("/pbft/simulate-byzantine", {
      method: "POST",
      ...(body !== undefined && { body }),
    });
    return [response.status, await response.json()];
  };

  test("defaults to the legacy behaviour", async () => {
    expect(await ask()).toEqual([200, { status: "simulated", node_id: "node1", behavior_type: "conflicting_prepare" }]);
  });

  test("forwards a request that names another node", async () => {
    const second = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => liars[1]!.fetch(request) });
    const status = group.status();
    const members = status.members.map((member) => ({ ...member, address: `127.0.0.1:${second.port}` }));
    group.status = () => ({ ...status, members });
    try {
      const behavior_type = "invalid_signature";
      expect(await ask('{"node_id":"node2","behavior_type":"invalid_signature"}')).toEqual([
        200,
        { status: "simulated", node_id: "node2", behavior_type },
      ]);
      expect(await ask('{"node_id":"node2","behavior_type":"x"}')).toMatchObject([
        400,
        { error: { code: "bad_request" } },
      ]);
      expect(await ask('{"node_id":"node9"}')).toMatchObject([404, { error: { code: "unknown_node" } }]);
    } finally {
      await second.stop(true);
    }
  });
});

test("three nodes run a ledger and report that they tolerate no Byzantine fault", async () => {
  const three = new LedgerHosts(3, { runs: true });
  const { app } = appOver(new ScriptedControlGroup(), undefined, undefined, undefined, three.service(0));
  expect((await app.request("/pbft/request", { method: "POST", body: "{}" })).status).toBe(200);
  const status = (await (await app.request("/pbft/status")).json()) as Record<string, unknown>;
  expect(status).toMatchObject({ f: 0, quorum_size: 2, tolerated_silent: 1, byzantine_nodes: [] });
  expect(status["notices"]).toEqual(["With 3 validators no Byzantine fault is tolerated: tolerating one takes 4."]);
});

test("metrics report the ledger's state", async () => {
  const text = await (await apps[1]!.request("/metrics")).text();
  const { sequence } = hosts.node(1).host;
  expect(text).toContain(`mufakat_ledger_entries_total ${sequence}\n`);
  expect(text).toContain("mufakat_ledger_validators_reached 4\n");
  expect(text).toContain("mufakat_ledger_signs 1\n");
  hosts.node(1).host.replica.suspect(3, "badSignature");
  const later = await (await apps[1]!.request("/metrics")).text();
  expect(later).toMatch(/mufakat_ledger_suspicions_total\{validator="node4",reason="badSignature"\} [1-9]/);
});

describe("a node without a ledger", () => {
  test("returns no_ledger", async () => {
    const { app } = appOver(new ScriptedControlGroup());
    for (const path of ["/pbft/status", "/pbft/log/1", "/pbft/evidence"]) {
      const response = await app.request(path);
      expect([response.status, ((await response.json()) as { error: { code: string } }).error.code]).toEqual([
        503,
        "no_ledger",
      ]);
    }
  });
});
