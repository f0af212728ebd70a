/**
 * Two small files beside the ledger's keys say whether a key may have signed (rule P5). They matter only to a node
 * whose data directory has no ledger yet.
 */
import { errorCode } from "../../../../core/kernel/thrown.ts";
import { readFileIfThere, writeFileDurably } from "../../../io/disk/durable-file.ts";
import { isStoredFile } from "../../../../api/text/read-file.ts";
import type { LedgerIdentity } from "./genesis.ts";

/** The suffix of the file, beside a secrets file, that lists each public key that has signed. */
export const USED = ".used";
/** The suffix of the file, beside a genesis file, that holds its cluster id and when its keys were generated. */
export const CREATED = ".created";

export function noteCreation(genesisPath: string, clusterId: string, wallMs: number): void {
  writeFileDurably(genesisPath + CREATED, `${clusterId} ${new Date(wallMs).toISOString()}\n`, 0o644);
}

/** Whether the keys are known to be younger than `wallMs`, so that no cluster can have used them before then. */
export function isCreatedAfter({ genesis, genesisPath }: LedgerIdentity, wallMs: number): boolean {
  const [clusterId, time = ""] = readWords(genesisPath + CREATED);
  return clusterId === genesis.clusterId && Date.parse(time) > wallMs;
}

export function isMarkedUsed(secretsPath: string, key: Uint8Array): boolean {
  return readWords(secretsPath + USED).includes(key.toHex());
}

/**
 * Records in the `.used` file that the key has signed, or may have.
 * @returns the system error code if the file could not be written, for example on a read-only mount
 */
export function markUsed(secretsPath: string, key: Uint8Array): string | undefined {
  try {
    if (!isStoredFile(secretsPath)) return "ESPIPE";
    const marked = readWords(secretsPath + USED).filter((word) => word !== "");
    if (!marked.includes(key.toHex()))
      writeFileDurably(secretsPath + USED, `${[...marked, key.toHex()].join("\n")}\n`, 0o644);
    return undefined;
  } catch (error) {
    return errorCode(error) ?? String(error);
  }
}

/** Returns the file's whitespace-separated words. An unreadable file is treated as empty. */
function readWords(path: string): string[] {
  try {
    return (readFileIfThere(path) ?? "").trim().split(/\s+/);
  } catch {
    return [];
  }
}
