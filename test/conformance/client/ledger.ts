import { expect, test } from "bun:test";
import { RawJson } from "../../../src/library/client/index.ts";
import { verifyReceipt } from "../../../src/library/client/ledger/receipt.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const settled = (call: Promise<unknown>) => call.catch((error: unknown) => error);

export function describeArea(subject: ClientSubject): void {
  test("the receipts of submit, entry and proof verify offline, unless they are changed", async () => {
    await using cluster = subject.connect();
    const { ledger } = cluster;
    const genesis = subject.genesis();
    const operation = { id: uniqueName(), to: "é😀" };
    const first = await ledger.submit(operation, { genesis });
    const { sequence } = first;
    for (const receipt of [first, await ledger.entry(sequence, { genesis }), await ledger.proof(sequence)]) {
      expect(receipt).toMatchObject({ sequence, operation, result: { appended: sequence } });
      expect(await verifyReceipt(JSON.stringify(receipt), genesis)).toMatchObject({ sequence, operation });
      expect(await settled(verifyReceipt({ ...receipt, operation: {} }, genesis))).toMatchObject({ code: "bad_proof" });
    }
  });

  test("an entry without its certificate can be proven later", async () => {
    await using cluster = subject.connect();
    const genesis = subject.genesis();
    const identity = { client: uniqueName(), timestamp: 1 };
    const confirmation = await cluster.ledger.submit({ to: "é" }, { certificate: false, identity });
    const { certificate, ...proven } = await cluster.ledger.submit({ to: "é" }, { genesis, identity });
    expect(confirmation).toStrictEqual(proven);
    expect((await cluster.ledger.entry(confirmation.sequence, { genesis })).certificate.client).toBe(
      certificate.client!,
    );
    expect(await settled(verifyReceipt(confirmation, genesis))).toMatchObject({
      code: "bad_proof",
      message: expect.stringContaining("no certificate"),
    });
  });

  test("the node leaves the certificate out of its reply", async () => {
    await using cluster = subject.connect();
    const reply = await cluster.call("ledger.submit", { operation: {}, certificate: false });
    expect(Object.keys(reply)).toEqual(["status", "sequence", "view", "digest", "result"]);
  });

  test("a submission cannot be verified without its certificate", async () => {
    await using cluster = subject.connect();
    const options = { certificate: false, genesis: subject.genesis() } as const;
    expect(await settled(cluster.ledger.submit({}, options))).toMatchObject({ code: "bad_request" });
  });

  test("equal operations become separate entries, which are listed in order across pages", async () => {
    await using cluster = subject.connect();
    const operation = { id: uniqueName() };
    const receipts = await Promise.all(Array.from({ length: 110 }, () => cluster.ledger.submit(operation)));
    const sequences = receipts.map(({ sequence }) => sequence).toSorted((a, b) => a - b);
    const entries = await Array.fromAsync(cluster.ledger.entries({ from: sequences[0] }));
    expect(entries.map(({ sequence }) => sequence)).toEqual(sequences);
    expect(entries).toContainEqual(await verifyReceipt(receipts[0]!, subject.genesis()));
    expect((await cluster.ledger.status()).sequence).toBe(sequences.at(-1)!);
  });

  test("an identity makes a submission repeatable by another client", async () => {
    await using one = subject.connect();
    await using other = subject.connect();
    const identity = { client: uniqueName(), timestamp: 1 };
    const { sequence } = await one.ledger.submit({ a: 1 }, { identity });
    expect(await other.ledger.submit({ a: 1 }, { identity })).toMatchObject({ sequence });
    expect(await settled(one.ledger.submit({ a: 2 }, { identity }))).toMatchObject({ code: "timestamp_reused" });
  });

  test("large integers survive", async () => {
    const parse = (text: string) => ({ id: BigInt(text.replaceAll(/\D/g, "")) });
    await using cluster = subject.connect({ parse });
    const text = '{"id": 12345678901234567891}';
    const receipt = await cluster.ledger.submit(RawJson.from(text));
    expect(await verifyReceipt(receipt, subject.genesis(), { parse })).toMatchObject({ text, operation: parse(text) });
  });

  test("bad input is refused and appends nothing", async () => {
    await using cluster = subject.connect();
    const { ledger } = cluster;
    const { sequence } = await ledger.submit({});
    const refused = { code: "bad_request", outcome: "definite" };
    expect(await settled(ledger.submit([1]))).toMatchObject(refused);
    expect(await settled(ledger.submit({}, { genesis: "genesis.json" }))).toMatchObject(refused);
    expect(await settled(ledger.submit({}, { identity: "order-7" as never }))).toMatchObject(refused);
    const large = { text: "x".repeat(limits.maxLedgerOperationBytes) };
    expect(await settled(ledger.submit(large))).toMatchObject({ code: "too_large" });
    expect(await settled(ledger.entry(sequence + 1))).toMatchObject({ code: "unknown_entry" });
  });
}
