import { type Ed25519KeyPair, ed25519Signer } from "../../../io/crypto/ed25519.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { Sign } from "../../../../core/pbft/options.ts";
import { isStoredFile } from "../../../../api/text/read-file.ts";
import { type LedgerIdentity, readSecrets } from "./genesis.ts";

const REREAD_MS = 250;

/**
 * The keys that a node has found in its secrets file. The file is read again whenever a needed key is missing, so a
 * rotation needs no restart.
 */
export class OwnKeys {
  /** The key pair that a validator set most recently required, or the one that the node started with. */
  present: Ed25519KeyPair;
  private readonly pairs = new Map<string, Ed25519KeyPair>();
  private readAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly identity: Pick<LedgerIdentity, "keys" | "secretsPath">) {
    this.present = identity.keys;
    this.add(identity.keys);
  }

  readonly signerOf = (key: Uint8Array): Sign | undefined => {
    const name = key.toHex();
    if (!this.pairs.has(name) && performance.now() - this.readAtMs >= REREAD_MS) this.reread();
    const pair = this.pairs.get(name);
    this.present = pair ?? this.present;
    return pair && ed25519Signer(pair);
  };

  private reread(): void {
    const { secretsPath } = this.identity;
    this.readAtMs = performance.now();
    try {
      if (isStoredFile(secretsPath)) this.add(readSecrets(secretsPath).keys);
    } catch (error) {
      // The file may be half copied. The ledger's status says which key is missing.
      if (!(error instanceof StartError)) throw error;
    }
  }

  private add(keys: Ed25519KeyPair): void {
    this.pairs.set(keys.publicKey.toHex(), keys);
  }
}
