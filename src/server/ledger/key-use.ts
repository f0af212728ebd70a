/**
 * Two small files beside the ledger's keys say whether a key may have signed (rule P5). They matter only to a node whose
 * data directory has no ledger yet. The key files themselves stay as earlier releases read them.
 */
import { errorCode, readFileIfThere, writeFileDurably } from "../../io/disk/durable-file.ts";
import { isStoredFile } from "../../text/read-file.ts";
import type { LedgerIdentity } from "./genesis.ts";

/** Beside a secrets file: the public key, once it has signed. */
export const USED = ".used";
/** Beside a genesis file: its cluster id and when its keys were generated. */
export const CREATED = ".created";

export function noteCreation(genesisPath: string, clusterId: string, wallMs: number): void {
  writeFileDurably(genesisPath + CREATED, `${clusterId} ${new Date(wallMs).toISOString()}\n`, 0o644);
}

/** Whether the keys are known to be younger than `wallMs`, so that no cluster can have used them before then. */
export function isCreatedAfter({ genesis, genesisPath }: LedgerIdentity, wallMs: number): boolean {
  const [clusterId, time = ""] = wordsOf(genesisPath + CREATED);
  return clusterId === genesis.clusterId && Date.parse(time) > wallMs;
}

export function isMarkedUsed({ keys, secretsPath }: LedgerIdentity): boolean {
  return wordsOf(secretsPath + USED).includes(keys.publicKey.toHex());
}

/** @returns the system error code if the mark could not be written, for example on a read-only mount */
export function markUsed(identity: LedgerIdentity): string | undefined {
  try {
    if (!isStoredFile(identity.secretsPath)) return "ESPIPE";
    if (!isMarkedUsed(identity))
      writeFileDurably(identity.secretsPath + USED, `${identity.keys.publicKey.toHex()}\n`, 0o644);
    return undefined;
  } catch (error) {
    return errorCode(error) ?? String(error);
  }
}

/** A file that cannot be read has no words. */
function wordsOf(path: string): string[] {
  try {
    return (readFileIfThere(path) ?? "").trim().split(/\s+/);
  } catch {
    return [];
  }
}
