import { hash } from "node:crypto";
import { Hash } from "../../core/kernel/hash.ts";
import type { Sha256 } from "../../core/kernel/digest.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import { SIGNATURE_BYTES } from "../../core/pbft/batch-codec.ts";
import type { SignatureCheck } from "../../core/pbft/required-signatures.ts";

export const simSha256: Sha256 = (bytes) => hash("sha256", bytes, "buffer");

const PUBLIC_KEY_BYTES = 32;

/**
 * Cheap stand-in signatures: keyed hashes whose secrets never leave this class. As in a real cluster, an adversary can
 * sign only with its own key.
 */
export class SimKeys {
  private readonly secrets = new Map<string, number>();
  private readonly hash = new Hash();

  constructor(private readonly random: Prng) {}

  /** @param signer a replica, or the public key of a client */
  signerOf(signer: SignatureCheck["signer"]): (bytes: Uint8Array) => Uint8Array {
    const name = nameOf(signer);
    if (!this.secrets.has(name)) this.secrets.set(name, this.random.int(Number.MAX_SAFE_INTEGER));
    return (bytes) => this.sign(name, bytes);
  }

  /** A validator's public key. Each `generation` gives the node a different key. */
  validatorKey(node: number, generation: number): Uint8Array {
    return simSha256(Uint8Array.of(node, generation));
  }

  readonly isSigned = (signer: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean => {
    return this.holds({ signer, bytes, signature });
  };

  newClientKey(): Uint8Array {
    return Uint8Array.from({ length: PUBLIC_KEY_BYTES }, () => this.random.int(256));
  }

  holds({ signer, bytes, signature }: SignatureCheck): boolean {
    const name = nameOf(signer);
    if (!this.secrets.has(name)) return false;
    const right = this.sign(name, bytes);
    return right.every((byte, i) => byte === signature[i]);
  }

  private sign(name: string, bytes: Uint8Array): Uint8Array {
    this.hash.reset().integer(this.secrets.get(name) ?? 0);
    for (let i = 0; i < bytes.length; i += 4) {
      const word =
        (bytes[i] ?? 0) | ((bytes[i + 1] ?? 0) << 8) | ((bytes[i + 2] ?? 0) << 16) | ((bytes[i + 3] ?? 0) << 24);
      this.hash.integer(word >>> 0);
    }
    const signature = new Uint8Array(SIGNATURE_BYTES);
    new DataView(signature.buffer).setFloat64(0, this.hash.integer(bytes.length).finish());
    return signature;
  }
}

function nameOf(signer: SignatureCheck["signer"]): string {
  return typeof signer === "number" ? `replica ${signer}` : signer.toHex();
}
