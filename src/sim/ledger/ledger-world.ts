import type { Prng } from "../../core/kernel/prng.ts";
import type { InitialValidators } from "../../core/ledger/validator-sets.ts";
import type { Genesis } from "../../core/ledger/verify.ts";
import type { Message, ReplicaId } from "../../core/pbft/types.ts";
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

/** The name of the machine at an index. */
export function nodeName(index: number): string {
  return `node${index + 1}`;
}

export function nodeIndex(name: string): number {
  return Number(name.slice("node".length)) - 1;
}

/** The state shared by all parts of a run. */
export interface LedgerWorld {
  readonly profile: LedgerProfile;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly keys: SimKeys;
  readonly genesis: Genesis & InitialValidators & { readonly operatorKey: Uint8Array };
  readonly checks: LedgerChecks;
  readonly trace: Trace;
  readonly hooks: LedgerHooks;
  readonly random: Prng;
  /** Returns a small, unused identity. */
  identity(): number;
}
