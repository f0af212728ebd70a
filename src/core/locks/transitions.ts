import type { TransitionHash } from "../machine/transition-hash.ts";
import type { ShownMode } from "./types.ts";

/**
 * The version of the state hash. Increase it whenever you change the calls of `transitions.note`, their order, or a
 * code below. Replicas compare only hashes of the same version, so a rolling upgrade does not look like divergence.
 */
export const TRANSITIONS_FORMULA = 1;

/** The kinds of state change in all parts of the control machine. The codes enter the state hash. */
export const changes = {
  entry: 1,
  undecodable: 2,
  operation: 3,
  result: 4,
  cancelled: 5,
  attached: 6,
  waits: 7,
  detached: 8,
  answered: 9,
  unanswered: 10,
  scheduled: 11,
  unscheduled: 12,
  due: 13,
  lockAdded: 14,
  lockDropped: 15,
  lockChanged: 16,
  lockValue: 17,
  held: 18,
  unheld: 19,
  entered: 20,
  left: 21,
  semaphoreAdded: 22,
  semaphoreDropped: 23,
  permitsHeld: 24,
  slot: 25,
  permitsUnheld: 26,
  sessionOpened: 27,
  sessionTtl: 28,
  sessionEnded: 29,
  keyAdded: 30,
  keyOf: 31,
  keyAnswered: 32,
  keyRemoved: 33,
  fenced: 34,
  ingress: 35,
  name: 36,
  featureLevel: 37,
  generation: 38,
  roster: 39,
  access: 40,
  backup: 41,
  ledgerKey: 42,
} as const;
export type Change = (typeof changes)[keyof typeof changes];

export type Transitions = TransitionHash<Change>;

export function codeOfMode(mode: ShownMode | undefined): number {
  return mode === undefined ? 0 : mode === "shared" ? 1 : mode === "exclusive" ? 2 : 3;
}
