/**
 * An anchor is a ledger entry with the number and hash of an audit line. The node submits it as a signing client whose key
 * is its validator key, so no other client or node can forge one.
 */
import { z } from "zod";
import { Ed25519Checker, ed25519Signer } from "../../io/crypto/ed25519.ts";
import { requestBytes } from "../../pbft/statement.ts";
import type { LedgerGenesis, LedgerIdentity } from "../ledger/genesis.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import { NotProvenError, TextVerifier } from "../ledger/verify-text.ts";
import type { Logger } from "../running-node.ts";
import { Head } from "./line.ts";

const Anchor = z.object({ audit: Head });

/** Submits one anchor at a time. An anchor covers all earlier lines, so an outage leaves no backlog. */
export class Anchors {
  /** The last line that this process has anchored. */
  seq = 0;
  private isBusy = false;
  private isFailing = false;

  constructor(
    private readonly ledger: LedgerService,
    private readonly identity: LedgerIdentity,
    private readonly log: Logger,
  ) {}

  /** Never rejects. */
  async follow(head: Head): Promise<void> {
    if (this.isBusy || head.seq === this.seq) return;
    this.isBusy = true;
    try {
      await this.submit(head);
      if (this.isFailing) this.log.info({ seq: head.seq }, "the ledger follows the audit log again");
      [this.seq, this.isFailing] = [head.seq, false];
    } catch (error) {
      if (!this.isFailing)
        this.log.warn({ error: String(error) }, 'the ledger cannot follow the audit log: see "mufakat ledger status"');
      this.isFailing = true;
    } finally {
      this.isBusy = false;
    }
  }

  private async submit(head: Head): Promise<void> {
    const { genesis, keys } = this.identity;
    await this.ledger.started();
    if (this.ledger.host.replica.isSilent) return;
    const operation = new TextEncoder().encode(JSON.stringify({ audit: head }));
    const timestamp = this.ledger.host.nextTimestamp();
    const signature = ed25519Signer(keys)(requestBytes(genesis.clusterId, timestamp, operation));
    await this.ledger.submit({
      operation,
      timestamp,
      client: { type: "signed", publicKey: keys.publicKey, signature },
    });
  }
}

/** Verifies the output of `mufakat ledger export`, and returns one node's anchors. @throws {NotProvenError} */
export async function readAnchors(
  chunks: AsyncIterable<Uint8Array | string>,
  genesis: LedgerGenesis,
  node: string,
): Promise<Head[]> {
  const key = genesis.keys[genesis.nodes.indexOf(node)];
  const { isSigned } = new Ed25519Checker();
  const anchors: Head[] = [];
  const proven = await new TextVerifier(genesis).verify(chunks, ({ bundles }) => {
    for (const { public_key: signer, signature = "", timestamp, operation } of bundles.flatMap(
      ({ requests }) => requests,
    )) {
      if (key === undefined || signer?.toLowerCase() !== key.toHex()) continue;
      const bytes = "text" in operation ? Buffer.from(operation.text) : Buffer.from(operation.hex, "hex");
      if (!isSigned(key, requestBytes(genesis.clusterId, timestamp, bytes), Uint8Array.fromHex(signature))) continue;
      const anchor = decodeAnchor(bytes.toString());
      if (anchor !== undefined) anchors.push(anchor);
    }
  });
  if (proven.type !== "log") throw new NotProvenError('this is not the output of "mufakat ledger export".');
  return anchors;
}

function decodeAnchor(text: string): Head | undefined {
  try {
    return Anchor.parse(JSON.parse(text)).audit;
  } catch {
    return undefined;
  }
}
