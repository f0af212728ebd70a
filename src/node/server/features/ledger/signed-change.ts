/** Builds and signs a change of validators with the operator's key (rule P6). Keys are in hexadecimal. */
import type { z } from "zod";
import type { changeValidators, listValidators } from "../../../../api/ledger/operations.ts";
import { ed25519Signer } from "../../../io/crypto/ed25519.ts";
import { changeBytes } from "../../../../core/ledger/validator-sets.ts";
import { byzantineFaults, byzantineQuorum } from "../../../../core/pbft/quorum.ts";
import { requestBytes } from "../../../../core/pbft/statement.ts";
import type { LedgerGenesis, Secrets } from "./genesis.ts";
import { TextVerifier } from "./verify-text.ts";

/** Public keys by node, in the order of the set. */
export type Keys = ReadonlyMap<string, string>;

export interface KnownSet {
  readonly number: number;
  /** The entry that began the set, or 0 for the first set. */
  readonly sequence: number;
  readonly keys: Keys;
}

/**
 * Every validator set, from the genesis on, that the certified changes prove.
 * @throws {NotProvenError}
 */
export function provenSets(
  genesis: LedgerGenesis,
  changes: z.output<typeof listValidators.output>["changes"],
): KnownSet[] {
  return new TextVerifier(genesis).setsAfter(changes).map(({ number, change, nodes, keys }) => ({
    number,
    sequence: change,
    keys: new Map(nodes.map((node, place) => [node, keys[place]?.toHex() ?? ""])),
  }));
}

export function signedChange(
  { clusterId }: LedgerGenesis,
  operator: Secrets,
  replaces: number,
  next: Keys,
  timestamp: number,
): z.output<typeof changeValidators.input> {
  const keys = [...next.values()].map((key) => Uint8Array.fromHex(key));
  const operation = changeBytes({ replaces, nodes: [...next.keys()], keys });
  const signature = ed25519Signer(operator.keys)(requestBytes(clusterId, timestamp, operation)).toHex();
  const validators = [...next].map(([node, key]) => ({ node, public_key: key }));
  return { replaces_validator_set: replaces, validators, timestamp, signature };
}

export function toleranceText({ size }: Keys): string {
  return `${byzantineQuorum(size)} needed, ${byzantineFaults(size)} Byzantine tolerated`;
}
