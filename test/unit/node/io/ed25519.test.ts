import { describe, expect, test } from "bun:test";
import { hash } from "node:crypto";
import { ed25519, ED25519_TORSION_SUBGROUP } from "@noble/curves/ed25519.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import {
  Ed25519Checker,
  Ed25519Checks,
  ed25519Signer,
  newEd25519KeyPair,
} from "../../../../src/node/io/crypto/ed25519.ts";
import { proveEntry } from "../../../../src/core/ledger/proof.ts";
import { Verifier } from "../../../../src/core/ledger/verify.ts";
import type { Message } from "../../../../src/core/pbft/types.ts";
import { SignatureVerifier } from "../../../../src/node/engine/ledger/signature-verifier.ts";
import { simSha256 as sha256 } from "../../../../src/sim/ledger/sim-keys.ts";
import { PbftCluster, testRealm } from "../../../support/ledger/pbft-cluster.ts";
import { signWithSmallR } from "../../../support/ledger/small-r-signer.ts";

const checker = new Ed25519Checker();

describe("an Ed25519 signature", () => {
  const seed = Uint8Array.fromHex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60");
  const publicKey = Uint8Array.fromHex("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");

  test("matches RFC 8032 and verifies only with its message and key", () => {
    const signature = ed25519Signer({ publicKey, seed })(new Uint8Array(0));
    expect(signature.toHex()).toStartWith("e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e06522490155");
    expect(checker.isSigned(publicKey, new Uint8Array(0), signature)).toBe(true);
    expect(checker.isSigned(publicKey, new Uint8Array(1), signature)).toBe(false);
    expect(checker.isSigned(newEd25519KeyPair().publicKey, new Uint8Array(0), signature)).toBe(false);
  });

  test("fails verification with a malformed key", () => {
    expect(checker.isSigned(new Uint8Array(3), new Uint8Array(0), new Uint8Array(64))).toBe(false);
  });
});

describe("a key of small order", () => {
  const keys = [
    ...["00".repeat(32), `01${"00".repeat(31)}`, `ec${"ff".repeat(30)}7f`],
    "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
    "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
    "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03fa",
  ].map((hex) => Uint8Array.fromHex(hex));
  // Forged without a secret: the neutral point, followed by zero.
  const signature = new Uint8Array(64);
  signature[0] = 1;

  test("is rejected", () => {
    for (const publicKey of keys) {
      const statements = Array.from({ length: 200 }, (_, i) => Uint8Array.of(i));
      expect(statements.some((bytes) => checker.isSigned(publicKey, bytes, signature))).toBe(false);
    }
  });
});

describe("a signature whose R has small order", () => {
  const { Point } = ed25519;
  const keys = newEd25519KeyPair();
  const bytes = Uint8Array.of(1);
  const valid = signWithSmallR(keys, bytes);

  test("gets the verdict of 0.6.0, so stored entries still verify", async () => {
    const s = bytesToNumberLE(valid.subarray(32));
    const verdicts = async (signed: Uint8Array, scalar: bigint) => {
      const signature = Buffer.concat([valid.subarray(0, 32), numberToBytesLE(scalar, 32)]);
      const later = await new Promise((resolve) => checker.check(keys.publicKey, signed, signature, resolve));
      return [checker.isSigned(keys.publicKey, signed, signature), later];
    };
    expect(await verdicts(bytes, s)).toEqual([true, true]);
    expect(await verdicts(Uint8Array.of(2), s)).toEqual([false, false]);
    for (const wrong of [0n, s + 1n, s + Point.Fn.ORDER]) expect(await verdicts(bytes, wrong)).toEqual([false, false]);
  });

  test("is valid exactly if the equation without the cofactor holds, also for keys of mixed order", () => {
    const torsion = ED25519_TORSION_SUBGROUP.map((hex) => Point.fromHex(hex));
    const { scalar, point } = ed25519.utils.getExtendedPublicKey(new Uint8Array(32).fill(7));
    const seen = new Set<boolean>();
    for (const key of torsion.map((offset) => point.add(offset))) {
      for (const r of torsion) {
        const digest = hash("sha512", Buffer.concat([r.toBytes(), key.toBytes(), bytes]), "buffer");
        const challenge = Point.Fn.create(bytesToNumberLE(digest));
        const s = Point.Fn.create(challenge * scalar);
        const expected = Point.BASE.multiplyUnsafe(s).equals(r.add(key.multiplyUnsafe(challenge)));
        const signature = Buffer.concat([r.toBytes(), numberToBytesLE(s, 32)]);
        expect(checker.isSigned(key.toBytes(), bytes, signature)).toBe(expected);
        seen.add(expected);
      }
    }
    expect(seen.size).toBe(2);
  });

  test("is refused under a key that is not on the curve", () => {
    const key = numberToBytesLE(2n, 32);
    expect(() => Point.fromBytes(key)).toThrow();
    expect(checker.isSigned(key, bytes, valid)).toBe(false);
  });

  test("is never verified in the turn in which it arrives, and many take one turn each", async () => {
    const claims = Array.from({ length: 20 }, () => ({ signer: keys.publicKey, bytes, signature: valid }));
    const verdicts: boolean[] = [];
    const judge = {
      spares: () => false,
      judged: (_from: number, _message: unknown, hold: boolean) => verdicts.push(hold),
    };
    const verifier = new SignatureVerifier(1, new Ed25519Checks(), judge, () => {});
    verifier.receive(0, {} as Message, claims);
    verifier.work();
    let turns = 0;
    for (; verdicts.length === 0; turns++) await new Promise(setImmediate);
    expect(turns).toBeGreaterThanOrEqual(claims.length);
    expect(verdicts).toEqual([true]);
  });
});

describe("a ledger whose replicas have real keys", () => {
  test("orders entries and produces proofs that verify with the public keys", () => {
    const pairs = Array.from({ length: 4 }, () => newEd25519KeyPair());
    const keys = pairs.map(({ publicKey }) => publicKey);
    const signers = pairs.map((pair) => ed25519Signer(pair));
    const cluster = new PbftCluster(
      4,
      { checkpointEvery: 1 },
      {
        signerOf: (replica) => signers[replica]!,
        holds: ({ signer, bytes, signature }) => {
          const key = typeof signer === "number" ? keys[signer] : signer;
          return key !== undefined && checker.isSigned(key, bytes, signature);
        },
      },
    );
    cluster.submit(2, "one", "two");
    cluster.settle();
    const { executions, settled, certified } = cluster.node(0);
    const execution = executions[0]!;
    const proof = proveEntry(sha256, execution, 2, {
      commit: settled[0]!.certificate,
      executed: certified[0]!,
      inHistory: { index: 0, size: 1, path: execution.historyPath },
    });
    const verifier = new Verifier({ ...testRealm, keys }, { sha256, isSigned: checker.isSigned });
    expect(verifier.flawOf(proof)).toBeUndefined();
    expect(verifier.flawOf({ ...proof, result: new Uint8Array(1) })).toBe("other_result");
    const others = new Verifier({ ...testRealm, keys: keys.toReversed() }, { sha256, isSigned: checker.isSigned });
    expect(others.flawOf(proof)).toBe("not_committed");
  });
});
