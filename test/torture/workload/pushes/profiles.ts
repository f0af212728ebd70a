import type { OutageRecord } from "../../history.ts";
import type { ServiceContext } from "../service.ts";

/** What a message does to its endpoint each time: it gets this status, gets no answer, or crashes the process. */
export type Poison = 500 | 503 | 504 | "hangs" | "crashes";

export interface Data {
  readonly group: string | undefined;
  /** Rises within a queue. Each publish ends before the next one begins. */
  readonly number: number;
  readonly poison?: Poison | undefined;
}

/** A queue with a push, its traffic, and the habits of its endpoint. */
export interface Profile {
  readonly queue: string;
  readonly concurrency: number;
  readonly timeoutMs: number;
  readonly maxDeliveries: number;
  /** With the default, a poisonous message would take hours. */
  readonly freeMisses: number;
  /** The queue's deliveries per second; 0 is no limit. It is close to the traffic, so that wasted deliveries hurt. */
  readonly rateLimit: number;
  /** The longest pause after a publish. A quiet time of a few time limits follows with `quietChance`. */
  readonly thinkMs: number;
  readonly quietChance: number;
  readonly groupChance: number;
  readonly poisons: readonly Poison[];
  /** The chance that a request gets 500, 502 or 429 for no reason. */
  readonly errorChance: number;
  /** The chance of a long handler, also for the first request after a restart, and its shares of the time limit. */
  readonly longChance: number;
  readonly coldChance: number;
  readonly longShares: readonly number[];
  readonly outages: readonly OutageRecord["kind"][];
  /** The longest time between two outages, and their typical lengths. */
  readonly upMs: number;
  readonly downMs: readonly number[];
  readonly retryAfterS: readonly number[];
}

const plain: Omit<Profile, "queue"> = {
  concurrency: 3,
  timeoutMs: 1_000,
  maxDeliveries: 1,
  freeMisses: 2,
  rateLimit: 0,
  thinkMs: 600,
  quietChance: 0,
  groupChance: 0.3,
  poisons: [],
  errorChance: 0,
  longChance: 0.04,
  coldChance: 0.04,
  longShares: [0.4],
  outages: [],
  upMs: 12_000,
  downMs: [1_000],
  retryAfterS: [3],
};

/** Each endpoint has one kind of trouble, so that the checks need few excuses for it. The last has them all. */
export function profilesOf({ prng, isSimulated }: ServiceContext): Profile[] {
  const concurrency = (): number => prng.pick([1, 3, 10, 10]);
  // An outage of this length takes the probes to their longest pause.
  const longOutages = isSimulated ? [45_000] : [];
  const timeoutMs = prng.pick(isSimulated ? [1_000, 2_000, 5_000] : [1_000, 2_000]);
  const poisons = [500, 503, 503, 504, "hangs", "crashes"] as const;
  return [
    {
      ...plain,
      queue: "pushed-flaky",
      maxDeliveries: 0,
      thinkMs: isSimulated ? 400 : 120,
      groupChance: 0.7,
      errorChance: 0.1,
      longShares: [0.6, 0.6, 1.2],
    },
    {
      ...plain,
      queue: "pushed-down",
      concurrency: concurrency(),
      timeoutMs,
      thinkMs: timeoutMs,
      quietChance: 0.3,
      outages: ["swallowing", "refusing", "bad-gateway"],
      upMs: 3 * timeoutMs,
      downMs: [...[1, 2, 2, 2, 3, 3].map((limits) => limits * timeoutMs), ...longOutages],
    },
    // So few messages arrive that the probes must repeat one, and a new one often meets such a probe.
    {
      ...plain,
      queue: "pushed-quiet",
      concurrency: 10,
      thinkMs: 3_000,
      groupChance: 0,
      outages: ["swallowing"],
      upMs: 1_000,
      downMs: [2_000, 3_000],
    },
    {
      ...plain,
      queue: "pushed-slow",
      concurrency: 10,
      timeoutMs: isSimulated ? prng.pick([45_000, 45_000, 45_000, 150_000]) : 4_000,
      maxDeliveries: 2,
      thinkMs: 1_500,
      longChance: 0.03,
      coldChance: 0.7,
      longShares: [0.3, 0.7, 0.7],
      outages: ["refusing"],
      upMs: isSimulated ? 30_000 : 12_000,
    },
    {
      ...plain,
      queue: "pushed-throttled",
      concurrency: concurrency(),
      outages: ["throttling", "unavailable"],
      downMs: [500, 2_000, 2_000, 6_000, 6_000, ...longOutages],
      retryAfterS: isSimulated ? [1, 5, 10, 25] : [1, 4, 6],
    },
    {
      ...plain,
      queue: "pushed-poisoned",
      concurrency: concurrency(),
      maxDeliveries: prng.pick([1, 2, 2]),
      freeMisses: isSimulated ? prng.pick([0, 2, 4]) : 2,
      rateLimit: 5,
      poisons,
    },
    {
      ...plain,
      queue: "pushed-mixed",
      concurrency: concurrency(),
      maxDeliveries: prng.pick([2, 3]),
      rateLimit: prng.pick([0, 5]),
      poisons,
      errorChance: 0.03,
      outages: ["refusing", "swallowing", "bad-gateway", "unavailable", "throttling"],
      upMs: 25_000,
      downMs: [1_000, 4_000],
    },
  ];
}
