/**
 * When a group permanently loses its majority and an operator accepts the loss, one replica starts a new generation.
 * The generation is the high part of the term, so every term of a newer generation beats all older terms. A returning
 * replica of an older generation can neither win an election nor commit.
 *
 * For example, of {A, B, C}, B and C are lost and A continues alone in term 8. Without generations, a returning C in
 * term 9 would overwrite the entries that A has committed since.
 */
const TERMS = 2 ** 32;

/** 0 for a group that never lost its majority. */
export function generationOf(term: number): number {
  return Math.floor(term / TERMS);
}

/** The generation's term before its first election. */
export function firstTermOf(generation: number): number {
  return generation * TERMS;
}
