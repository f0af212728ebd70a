import { limits } from "../api/limits.ts";
import { type Clock, randomId } from "../clock.ts";

/** The ledger executes one request per identity (rule P8). */
export interface Identity {
  readonly client: string;
  readonly timestamp: number;
}

const NAMES = limits.maxNodeClients / 4;
/**
 * Half the number of timestamps that the ledger remembers per client name, so that this client's later requests cannot
 * push out one that it is still retrying.
 */
const USES_PER_NAME = limits.maxClientTimestamps / 2;
/** Timestamps count from 2025 in fractions of a millisecond, and stay below 2⁵³ until 2094. */
const EPOCH_MS = Date.UTC(2025, 0);
const TICKS_PER_MS = 4_096;

/**
 * Gives each submission a client name and a timestamp. The ledger never forgets a client's name, so a fresh name per
 * process would exhaust `maxNodeClients`. All processes therefore draw from one pool of names. Timestamps follow the
 * wall clock, so that they exceed those of a name's earlier users, and their low bits are random, so that they differ
 * from a concurrent user's.
 */
export class Identities {
  private client = "";
  private usesLeft = 0;
  private timestamp = 0;

  constructor(private readonly clock: Clock) {}

  next(): Identity {
    if (this.usesLeft === 0) {
      this.client = `mufakat-${randomId() % NAMES}`;
      this.usesLeft = USES_PER_NAME;
    }
    this.usesLeft--;
    const now = Math.floor(this.clock.wallMs() - EPOCH_MS) * TICKS_PER_MS;
    this.timestamp = Math.max(this.timestamp + 1, now + (randomId() % TICKS_PER_MS));
    return { client: this.client, timestamp: this.timestamp };
  }

  /** Stops using a name that conflicts with another process. */
  abandon(client: string): void {
    if (client === this.client) this.usesLeft = 0;
  }
}
