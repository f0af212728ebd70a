/**
 * Recognizes the retry of a request that an earlier ledger has recorded (rule P8). The node that receives the request
 * decides, before anything is ordered. All nodes decide from the same entries, which the genesis fixes by their hash.
 */
import { ApiError } from "../../../../api/errors.ts";
import type { EntryProof } from "../../../../core/ledger/proof.ts";
import type { Client } from "../../../../core/pbft/types.ts";
import { nodeLimits } from "../../../limits.ts";
import { sleep } from "../../plumbing/base/promises.ts";
import type { LedgerService, WantedEntry } from "./ledger-service.ts";
import type { PastLedgers } from "./past-ledgers.ts";

const POLL_MS = 50;

/**
 * Finds the entry that an earlier ledger has recorded for this request.
 * @returns undefined if the present ledger must decide about the request
 * @throws {ApiError} The request had no effect.
 */
export async function earlierEntry(
  past: PastLedgers,
  service: LedgerService,
  wanted: WantedEntry,
): Promise<EntryProof | undefined> {
  const { client, timestamp, operation } = wanted;
  if (client === undefined || timestamp === undefined || service.isClosed) return undefined;
  if (past.awaited !== undefined) await awaitPastLedgers(past);
  let refusal: ApiError | undefined;
  for (const { archive, identities } of past.all) {
    if (archive === undefined || identities === undefined) continue;
    const { own, others, isStale } = identities.find(service.host.settings.node, client, timestamp);
    for (const sequence of own === undefined ? others : [own, ...others]) {
      const proof = archive.prove(sequence, archive.newest, true);
      if (proof === undefined || Buffer.compare(proof.request.operation, operation) !== 0) continue;
      // A signature covers one ledger's id. The client may repeat the recorded signature, or sign for the present
      // ledger.
      if (signatureOf(client) !== signatureOf(proof.request.client)) await service.checkSignature(wanted);
      return proof;
    }
    if (own !== undefined) refusal = new ApiError("timestamp_reused", { details: { sequence: own } });
    else if (isStale) refusal ??= new ApiError("stale_timestamp");
  }
  // An old successor ledger may have reused a client and timestamp for a different operation. If the present ledger
  // has recorded this request, its retry must still get the receipt.
  if (refusal === undefined || service.host.remembers({ client, timestamp, operation })) return undefined;
  await service.checkSignature(wanted);
  throw refusal;
}

/**
 * Waits until this node has fetched the earlier ledgers from its peers. All submits share one deadline: if every retry
 * waited again, the client would time out and never see the cause.
 */
async function awaitPastLedgers(past: PastLedgers): Promise<void> {
  const untilMs = (past.submitsWaitUntilMs ??= performance.now() + nodeLimits.pastLedgerWaitMs);
  for (let awaited = past.awaited; awaited !== undefined; awaited = past.awaited) {
    if (performance.now() >= untilMs) {
      const message =
        `This node cannot recognize a retry before it has received the entries up to ${awaited.ledgerEnd.sequence}: ` +
        "use another node, or start every validator with the new genesis file. If one is gone for good, remove it " +
        "from the cluster. The request had no effect.";
      throw new ApiError("not_ready", { message });
    }
    await sleep(POLL_MS);
  }
}

function signatureOf(client: Client): string | undefined {
  return client.type === "signed" ? client.signature.toHex() : undefined;
}
