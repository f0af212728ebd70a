/** Terms stay below this in every run, so `n * TERMS + term` is a unique map key. */
export const TERMS = 65_536;

/** The upper bound on a simulated ingress's identity. It is small, so that an operation's id fits one number. */
export const MAX_IDENTITY = 2 ** 20;

export function operationKey(ingress: number, sequence: number): number {
  return ingress * 2 ** 32 + sequence;
}
