import type { Certificates } from "./certificates.ts";
import type { Conflicts } from "./conflicts.ts";
import type { ReplicaOptions } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { Pool } from "./pool.ts";
import type { Suspicions } from "./suspicions.ts";
import type { Validators } from "./validators.ts";
import type { ViewState } from "./view-state.ts";
import type { Signer } from "./signer.ts";
import type { Window } from "./window.ts";

/** State shared by the components of one replica. */
export interface Core {
  readonly options: ReplicaOptions;
  readonly validators: Validators;
  readonly certificates: Certificates;
  readonly views: ViewState;
  readonly window: Window;
  readonly pool: Pool;
  readonly conflicts: Conflicts;
  readonly suspicions: Suspicions;
  readonly outbox: Outbox;
  readonly signer: Signer;
  readonly clock: ReplicaClock;
}

/** The time of the last tick. */
export interface ReplicaClock {
  monotonicMs: number;
  /** Used only for batch times (rule P8). */
  wallMs: number;
}
