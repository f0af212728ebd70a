import { ByteWriter } from "../kernel/bytes.ts";
import { type Digest, writeDigest } from "../kernel/digest.ts";

/** The scope of a signature. A signature is invalid in any other cluster or validator set (rules P4, P6). */
export interface Realm {
  readonly clusterId: Digest;
  /** Increases with every change of validators. */
  readonly validatorSet: number;
}

/** A type's index in this list is part of the signed bytes, so add new types only at the end. */
const TYPES = ["bundle", "prePrepare", "prepare", "commit", "executed", "viewChange", "newView"] as const;

/** The form of everything that a replica signs. */
export interface Statement {
  readonly type: (typeof TYPES)[number];
  /** 0 if the statement belongs to no view. */
  readonly view: number;
  /** The batch or bundle number, or 0. */
  readonly number: number;
  readonly digest: Digest;
}

const DOMAIN = "mufakat ledger 1";
const REQUEST_DOMAIN = "mufakat request 1";
const scratch = new ByteWriter(256);

/** The bytes to sign. Distinct statements have distinct encodings. */
export function statementBytes(realm: Realm, { type, view, number, digest }: Statement): Uint8Array {
  scratch.reset();
  scratch.string(DOMAIN);
  writeDigest(scratch, realm.clusterId);
  scratch.varint(realm.validatorSet);
  scratch.u8(TYPES.indexOf(type));
  scratch.varint(view);
  scratch.varint(number);
  writeDigest(scratch, digest);
  return scratch.copy();
}

/** The bytes that a client signs with its own key. The signature is valid at every node of this cluster only. */
export function requestBytes(clusterId: Digest, timestamp: number, operation: Uint8Array): Uint8Array {
  scratch.reset();
  scratch.string(REQUEST_DOMAIN);
  writeDigest(scratch, clusterId);
  scratch.varint(timestamp);
  scratch.blob(operation);
  return scratch.copy();
}
