import type { InitialValidators } from "../../../src/core/ledger/validator-sets.ts";

/** Validators for a ledger whose test checks no signatures with their keys. */
export function initialValidators(count: number): InitialValidators {
  const nodes = Array.from({ length: count }, (_, place) => `node${place + 1}`);
  return { nodes, keys: nodes.map((_, place) => new Uint8Array(32).fill(place + 1)) };
}
