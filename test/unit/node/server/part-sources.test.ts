/** Whether a backup for a command of 0.1.0, which cannot carry the ledger, must be marked as partial. */
import { expect, test } from "bun:test";
import { Components } from "../../../../src/node/engine/components.ts";
import type { HeldLedger, Holdings } from "../../../../src/node/server/features/backup/holdings.ts";
import { openPartSources } from "../../../../src/node/server/features/backup/part-sources.ts";

const PEER = 2;

const ledgerWith = (prepared: number): HeldLedger => ({
  chain: ["first"],
  ends: [0],
  missing: [],
  lost: [],
  isClosed: false,
  certified: prepared,
  prepared,
  validators: 1,
  quorum: 1,
  signs: true,
});

/** A node that holds nothing itself, and has not asked its one peer yet. */
function nodeBeside(ledger: Holdings["ledger"]) {
  const peer = { isConnected: true };
  const components = new Components();
  const engine = {
    addComponent: components.add.bind(components),
    features: { knows: () => true },
    peers: () => [PEER],
    isConnected: () => peer.isConnected,
    wake() {},
    send(_: number, { payload }: { payload: Buffer }) {
      const answer = { ...JSON.parse(payload.toString()), holdings: { hasAudit: false, ledger, ledgerPeers: [] } };
      components.receive(PEER, { type: "holdings", payload: Buffer.from(JSON.stringify(answer)) });
    },
  };
  return { peer, parts: openPartSources({ configuration: {}, engine, validators: new Map() } as never, {} as never) };
}

test.each([
  ["has entries", true, ledgerWith(1)],
  ["has entries but no keys", true, "locked"],
  ["has an unused ledger", false, ledgerWith(0)],
  ["has no ledger", false, "none"],
] as const)("if only a peer knows, and it %s, the backup is partial: %p", async (_, isPartial, ledger) => {
  expect(await nodeBeside(ledger).parts.exist()).toBe(isPartial);
});

test("the backup stays partial while the peer with the entries is down", async () => {
  const { peer, parts } = nodeBeside(ledgerWith(1));
  await parts.query([PEER]);
  peer.isConnected = false;
  expect(await parts.exist()).toBe(true);
});
