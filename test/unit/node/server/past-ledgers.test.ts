/** How a successor recognizes retries, also while it lacks the earlier ledger (rule P8). */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { PeerMessage } from "../../../../src/node/engine/peer-messages.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { Clients } from "../../../../src/core/ledger/clients.ts";
import { PastIdentities } from "../../../../src/core/ledger/past-identities.ts";
import { encodeUtf8 } from "../../../../src/core/kernel/utf8.ts";
import type { Client } from "../../../../src/core/pbft/types.ts";
import { SqliteLedger } from "../../../../src/node/io/sqlite/ledger.ts";
import { BatchText } from "../../../../src/api/ledger/certificate.ts";
import { earlierEntry } from "../../../../src/node/server/features/ledger/earlier-entry.ts";
import { LedgerCopy } from "../../../../src/node/server/features/ledger/ledger-copy.ts";
import { ledgerPath } from "../../../../src/node/server/features/ledger/ledger-files.ts";
import type { LedgerService } from "../../../../src/node/server/features/ledger/ledger-service.ts";
import { PastLedgers } from "../../../../src/node/server/features/ledger/past-ledgers.ts";
import { sha256 } from "../../../../src/node/server/features/ledger/sha256.ts";
import { WrittenLedger } from "../../../support/ledger/written-ledger.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const root = temporaryDirectory();
afterAll(() => root[Symbol.dispose]());
let names = 0;
const newPath = (): string => join(root.path, String(++names));

const billing: Client = { type: "vouched", name: "billing" };
const invoice = (timestamp: number) => ({
  client: billing,
  timestamp,
  operation: encodeUtf8(`{"invoice":${timestamp}}`),
});
const first = new WrittenLedger(newPath(), 3);
first.write(invoice(1), encodeUtf8("0"), first.present);
const second = new WrittenLedger(newPath(), 3, first.end);
second.write(invoice(2), encodeUtf8("0"), second.present);
// These make the ledger too long for one message.
for (let timestamp = 1; timestamp <= limits.maxBatchesAhead; timestamp++) {
  second.write({ ...invoice(timestamp), client: { type: "vouched", name: "shop" } }, encodeUtf8("0"), second.present);
}
const { genesis } = new WrittenLedger(newPath(), 3, second.end);

function directoryWith(...ledgers: WrittenLedger[]): string {
  const directory = newPath();
  mkdirSync(directory);
  for (const { genesis: own, log } of ledgers) {
    const store = new SqliteLedger(ledgerPath(directory, own.clusterId), own.clusterId, sha256);
    const copy = new LedgerCopy(own, store);
    for (const line of log.trim().split("\n")) copy.add(copy.read(BatchText.parse(JSON.parse(line))));
    copy.finish();
    store.close();
  }
  return directory;
}

/** Three validators, which are the replicas 0 to 2. */
class Nodes implements Disposable {
  readonly all: PastLedgers[];
  readonly down = new Set<number>();
  private readonly inFlight: { readonly from: number; readonly to: number; readonly payload: Uint8Array }[] = [];
  private nowMs = 0;

  constructor(private readonly directories: readonly string[]) {
    this.all = directories.map((_, id) => this.open(id));
  }

  restart(id: number): void {
    this.all[id]!.close();
    this.all[id] = this.open(id);
  }

  /** Lets node 0 ask every peer about every ledger. */
  ask(): void {
    for (let round = 0; round < 8; round++) {
      this.nowMs += 1_000;
      this.all[0]!.tick();
      for (const { from, to, payload } of this.inFlight) this.all[to]!.receive(from, payload);
      this.inFlight.length = 0;
    }
  }

  /** Lets node 0 ask until it has the first piece of a ledger, and then stops the sender. */
  loseSender(): void {
    while (!this.all[0]!.isFetching) {
      this.nowMs += 1_000;
      this.all[0]!.tick();
      for (const { from, to, payload } of this.inFlight) {
        if (this.all[0]!.isFetching) this.down.add(to);
        else this.all[to]!.receive(from, payload);
      }
      this.inFlight.length = 0;
    }
  }

  /** The entry with which node 0 answers the invoice. */
  async entryOf(timestamp: number): Promise<number | undefined> {
    const service = { isClosed: false, host: { settings: { node: "node1" } } } as LedgerService;
    return (await earlierEntry(this.all[0]!, service, invoice(timestamp)))?.sequence;
  }

  [Symbol.dispose](): void {
    for (const node of this.all) node.close();
  }

  private open(from: number): PastLedgers {
    const others = [0, 1, 2].filter((id) => id !== from);
    const engine = {
      send: (to: number, message: PeerMessage) =>
        void (message.type === "pastLedger" && this.inFlight.push({ from, to, payload: message.payload })),
      wakeComponents() {},
      isConnected: (peer: number) => !this.down.has(peer),
    };
    const validators = new Map(others.map((id) => [id, true]));
    const ports = { validators, monotonicMs: () => this.nowMs, otherValidators: () => others };
    return new PastLedgers(this.directories[from]!, genesis, { ...ports, engine, log: { info() {}, warn() {} } });
  }
}

test("a node takes no request with an identity while a validator that is down may have an earlier ledger", async () => {
  using nodes = new Nodes([directoryWith(), directoryWith(), directoryWith(first, second)]);
  nodes.down.add(2);
  nodes.ask();
  await expect(nodes.entryOf(1)).rejects.toMatchObject({ code: "not_ready" });
  nodes.down.clear();
  nodes.ask();
  expect([await nodes.entryOf(1), await nodes.entryOf(2), await nodes.entryOf(3)]).toEqual([1, 2, undefined]);
  nodes.restart(0);
  expect([await nodes.entryOf(1), await nodes.entryOf(2)]).toEqual([1, 2]);
}, 120_000);

test("a ledger that every validator lacks stops no request, also after a restart, and hides no older ledger", async () => {
  using nodes = new Nodes([directoryWith(), directoryWith(first), directoryWith()]);
  nodes.ask();
  expect([await nodes.entryOf(1), await nodes.entryOf(2)]).toEqual([1, undefined]);
  nodes.down.add(1);
  nodes.restart(0);
  expect([await nodes.entryOf(1), await nodes.entryOf(2)]).toEqual([1, undefined]);
});

test("a fetch whose sender falls silent stops requests but not backups, and goes on later", async () => {
  using nodes = new Nodes([directoryWith(), directoryWith(), directoryWith(first, second)]);
  const node = nodes.all[0]!;
  nodes.loseSender();
  expect(node.awaited).toBeDefined();
  nodes.ask();
  expect(node.isFetching).toBe(false);
  expect(node.awaited).toBeDefined();
  nodes.down.clear();
  nodes.ask();
  expect([await nodes.entryOf(1), await nodes.entryOf(2)]).toEqual([1, 2]);
});

test("a stored successor that has reused an identity still answers each retry with its first entry", async () => {
  using nodes = new Nodes([directoryWith(first, second), directoryWith(), directoryWith()]);
  const serviceOf = (isRecorded: boolean) =>
    ({
      isClosed: false,
      host: { settings: { node: "node1" }, remembers: () => isRecorded },
      checkSignature: async () => {},
    }) as unknown as LedgerService;
  const reused = { ...invoice(1), operation: encodeUtf8("{}") };
  expect(await earlierEntry(nodes.all[0]!, serviceOf(true), invoice(1))).toMatchObject({ sequence: 1 });
  expect(await earlierEntry(nodes.all[0]!, serviceOf(true), reused)).toBeUndefined();
  await expect(earlierEntry(nodes.all[0]!, serviceOf(false), reused)).rejects.toMatchObject({
    code: "timestamp_reused",
  });
});

test("a successor finds what the earlier ledger itself would have found, whichever node gets the request", () => {
  const random = new Prng(41);
  const nodes = ["a", "b", "c"];
  const clients = new Clients(nodes.length, { maxClientTimestamps: 6, maxNodeTimestamps: 10, maxNodeClients: 9 });
  const signed: Client = { type: "signed", publicKey: new Uint8Array(32), signature: new Uint8Array(64) };
  const senders: Client[] = [billing, { type: "vouched", name: "shop" }, signed];
  const leaf = new Uint8Array(32);
  for (let sequence = 1; sequence <= 120; sequence++) {
    const [node, client] = [random.int(3), senders[random.int(3)]!];
    const timestamp = 1 + (sequence >> 2) + random.int(6);
    if (clients.lookUp(node, client, timestamp, leaf) === undefined)
      clients.remember(node, client, { timestamp, sequence, leaf });
  }
  const past = new PastIdentities(nodes, clients.windows);
  const kinds = new Set<string>();
  for (const [place, node] of [...nodes, "new"].entries()) {
    for (const client of senders) {
      for (let timestamp = 1; timestamp <= 40; timestamp++) {
        const known = clients.lookUp(place, client, timestamp, leaf);
        const { own, others, isStale } = past.find(node, client, timestamp);
        const found = own ?? others[0] ?? (isStale ? "stale_timestamp" : undefined);
        expect<unknown>(found).toBe(typeof known === "object" ? known.sequence : known);
        kinds.add(typeof found);
      }
    }
  }
  expect(kinds).toEqual(new Set(["number", "string", "undefined"]));
});
