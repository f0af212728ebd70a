import type { Prng } from "../../kernel/prng.ts";
import type { Realm } from "../../pbft/statement.ts";
import type { Message, ReplicaId } from "../../pbft/types.ts";
import type { SimNetwork } from "../fakes/network.ts";
import type { Scheduler } from "../scheduler.ts";
import type { Trace } from "../report/trace.ts";
import type { LedgerChecks } from "./ledger-checks.ts";
import type { LedgerProfile } from "./ledger-profile.ts";
import type { SimKeys } from "./sim-keys.ts";

/** Injection points for planted faults. */
export interface LedgerHooks {
  /** Sends messages before their records are durable. */
  readonly sendsBeforeFlush?: boolean;
  /** Selects messages for the network to drop. */
  readonly loses?: (to: ReplicaId, message: Message) => boolean;
}

/** The state shared by all parts of a run. */
export interface LedgerWorld {
  readonly profile: LedgerProfile;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly keys: SimKeys;
  readonly realm: Realm;
  readonly checks: LedgerChecks;
  readonly trace: Trace;
  readonly hooks: LedgerHooks;
  readonly random: Prng;
  /** Returns a small, unused identity. */
  identity(): number;
}
