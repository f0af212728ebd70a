import type { TransitionHash } from "../machine/transition-hash.ts";

/** The version of the state hash. Increase it when the notes, their order or a code below changes. */
export const QUEUE_FORMULA = 1;

/** The kinds of state change. The codes enter the state hash. */
export const changes = {
  entry: 1,
  undecodable: 2,
  operation: 3,
  result: 4,
  cancelled: 5,
  featureLevel: 6,
  ingress: 7,
  queueAdded: 8,
  queueForgotten: 9,
  published: 10,
  ready: 11,
  delayed: 12,
  waitsInGroup: 13,
  taken: 14,
  left: 15,
  died: 16,
  receiverAdded: 17,
  receiverLeft: 18,
  dedupeAdded: 19,
  dedupeRemoved: 20,
  configured: 21,
  paused: 22,
  purged: 23,
  redriven: 24,
  scheduled: 25,
  unscheduled: 26,
  fired: 27,
  keyAdded: 28,
  keyRemoved: 29,
  paged: 30,
  unpaged: 31,
  due: 32,
  timer: 33,
  extended: 34,
  scheduleCorrected: 35,
  dropped: 36,
  request: 37,
  requestKept: 38,
  subscribed: 39,
  resumed: 40,
  reported: 41,
  suspected: 42,
  instantSkipped: 50,
} as const;
export type Change = (typeof changes)[keyof typeof changes];
export type Transitions = TransitionHash<Change>;
