import type { ApplyJournal } from "../../node/engine/consensus/apply-journal.ts";
import type { PeerMessage } from "../../node/engine/peer-messages.ts";
import type { StateMachine } from "../../node/engine/consensus/state-machine.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import type { ControlResult } from "../../core/control/types.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { WriteAheadLog } from "../../core/wal/records.ts";
import type { Volume } from "../../core/wal/volume.ts";
import type { MemoryVolume } from "../fakes/memory-volume.ts";

/** Injection points for planted faults. They sit at the simulator's edges, so production code needs none. */
export interface SimHooks {
  /** Wraps the disk that the log writes to. */
  readonly volume?: (volume: MemoryVolume) => Volume;
  /** Wraps the log that the engine writes to. */
  readonly log?: (log: WriteAheadLog) => WriteAheadLog;
  /** Rewrites each outgoing message. */
  readonly message?: (message: PeerMessage) => PeerMessage;
  readonly machine?: (machine: ControlMachine, place: HookedReplica) => StateMachine<ControlResult>;
  readonly queueMachine?: (machine: ShardMachine) => StateMachine<ShardResult>;
  readonly journal?: (journal: ApplyJournal) => ApplyJournal;
  /** Whether this error is an intended crash rather than a failure of the run. */
  readonly meansDeath?: (cause: unknown) => boolean;
  /** Every node is expected to stop at this entry until it is upgraded. */
  readonly poisonIndex?: number;
  /** Disables the simulator's state comparison, so the nodes must detect divergence themselves. */
  readonly comparesNothing?: boolean;
  /** A node that restarts finds an empty disk. */
  readonly wipes?: boolean;
  /** A restarted node forgets that it has ever connected to a peer. */
  readonly forgetsMeeting?: boolean;
}

/** The replica on which a hooked state machine runs. */
export interface HookedReplica {
  readonly node: ReplicaId;
  readonly localMs: () => number;
  /** The node runs a newer program version than at the start. */
  readonly upgraded: boolean;
}
