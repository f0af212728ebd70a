import { type Ed25519KeyPair, ed25519Signer } from "../../io/crypto/ed25519.ts";
import { StartError } from "../../kernel/start-error.ts";
import type { Sign } from "../../pbft/options.ts";
import { isStoredFile } from "../../text/read-file.ts";
import { type LedgerIdentity, readSecrets } from "./genesis.ts";

const REREAD_MS = 250;

/** The keys that a node has found in its secrets file. It looks again while it lacks one, so a rotation needs no restart. */
export class OwnKeys {
  private readonly signers = new Map<string, Sign>();
  private readAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly identity: Pick<LedgerIdentity, "keys" | "secretsPath">) {
    this.add(identity.keys);
  }

  readonly signerOf = (key: Uint8Array): Sign | undefined => {
    const name = key.toHex();
    if (!this.signers.has(name) && performance.now() - this.readAtMs >= REREAD_MS) this.reread();
    return this.signers.get(name);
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
    this.signers.set(keys.publicKey.toHex(), ed25519Signer(keys));
  }
}
