/**
 * An anchor is a ledger entry with the number and hash of an audit line. The node submits it as a signing client whose
 * key is its validator key, so no other client or node can forge one.
 */
import { z } from "zod";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { ed25519Signer } from "../../../io/crypto/ed25519.ts";
import { keyOf, setOfBatch } from "../../../../core/ledger/validator-sets.ts";
import { requestBytes } from "../../../../core/pbft/statement.ts";
import type { LedgerGenesis } from "../ledger/genesis.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import { type LogSource, NotProvenError, TextVerifier } from "../ledger/verify-text.ts";
import { Head } from "./line.ts";

const Anchor = z.object({ audit: Head });

/**
 * Submits *anchors*, ledger entries with the number and hash of an audit line, one at a time. An anchor covers all
 * earlier lines, so an outage leaves no backlog.
 */
export class Anchors {
  /** The number of the last audit line whose hash this process has recorded in the ledger. */
  seq = 0;
  private isBusy = false;
  private isFailing = false;

  constructor(
    private readonly ledger: LedgerService,
    private readonly log: Logger,
  ) {}

  /**
   * Records the audit log's last line, `head`, in the ledger, unless it is already there or an earlier submit is in
   * flight. Never rejects.
   */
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
    await this.ledger.started();
    const { keys } = this.ledger;
    if (keys === undefined || this.ledger.host.replica.isSilent) return;
    const operation = new TextEncoder().encode(JSON.stringify({ audit: head }));
    const timestamp = this.ledger.host.nextTimestamp();
    const signature = ed25519Signer(keys)(
      requestBytes(this.ledger.host.settings.realm.clusterId, timestamp, operation),
    );
    await this.ledger.submit({
      operation,
      timestamp,
      client: { type: "signed", publicKey: keys.publicKey, signature },
    });
  }
}

/** What a ledger knows about one node's audit log. */
export interface Anchored {
  /** Every key that the node has had, in hexadecimal. */
  readonly keys: readonly string[];
  /** The audit lines recorded in the ledger under the node's newest key. `retired` has those under its earlier keys. */
  readonly anchors: readonly Head[];
  readonly retired: readonly Head[];
}

/** Verifies the output of `mufakat ledger export`, and returns one node's part of it. @throws {NotProvenError} */
export async function readAnchors(
  chunks: AsyncIterable<Uint8Array | string>,
  genesis: LedgerGenesis,
  node: string,
): Promise<Anchored> {
  const found: { readonly key: string; readonly head: Head }[] = [];
  let source: LogSource | undefined;
  const proven = await new TextVerifier(genesis, true).verify(chunks, ({ batch, bundles }, from) => {
    source = from;
    // Accept only entries signed with the node's key as of this batch. Otherwise someone with a retired key could
    // submit false line hashes, and make the audit log look tampered with.
    const set = setOfBatch(from.sets, batch);
    const key = set && keyOf(set, node)?.toHex();
    // The verifier has checked each client's signature.
    for (const { public_key: signer, signature, operation } of bundles.flatMap(({ requests }) => requests)) {
      if (key === undefined || signer !== key || signature === undefined) continue;
      const head = decodeAnchor("text" in operation ? operation.text : Buffer.from(operation.hex, "hex").toString());
      if (head !== undefined) found.push({ key, head });
    }
  });
  if (proven.type !== "log" || source === undefined) {
    throw new NotProvenError('this is not the output of "mufakat ledger export".');
  }
  const keys = [...new Set(source.sets.flatMap((set) => keyOf(set, node)?.toHex() ?? []))];
  const newest = source.genesis === genesis ? keys.at(-1) : undefined;
  const anchors = found.filter(({ key }) => key === newest).map(({ head }) => head);
  return { keys, anchors, retired: found.filter(({ key }) => key !== newest).map(({ head }) => head) };
}

function decodeAnchor(text: string): Head | undefined {
  try {
    return Anchor.parse(JSON.parse(text)).audit;
  } catch {
    return undefined;
  }
}
