import { LEDGER_LEVEL, RESTORE_LEVEL } from "../../kernel/feature-level.ts";
import type { Replica } from "../../pbft/replica.ts";
import type { ReplicaId as Validator } from "../../pbft/types.ts";
import { Validators } from "../../pbft/validators.ts";
import type { NodeFacts, ReplicaId } from "../../raft/types.ts";
import type { GroupServices } from "../consensus/group-services.ts";
import type { LedgerSettings } from "./ledger-settings.ts";

/** An announcement can be lost with its connection, so it is repeated. */
const ANNOUNCE_MS = 1_000;

export interface PeerPorts {
  readonly engine: Pick<GroupServices, "features" | "send" | "isConnected"> & {
    /** Whether each peer signs, if it has said so. */
    readonly validators: ReadonlyMap<ReplicaId, boolean>;
  };
  /** The known nodes of the cluster. */
  readonly nodes: () => ReadonlyMap<ReplicaId, NodeFacts | undefined>;
}

/**
 * Maps the other validators to peers, and knows which of them sign. The announcements are unsigned and serve only to
 * refuse or forward requests early: a validator that lies about itself does no more harm than one that stays silent.
 */
export class ValidatorPeers {
  /** Whether this process has ever reached a quorum that signs. */
  hasSeenQuorum = false;
  /** The last announcement to each connected peer. */
  private readonly told = new Map<ReplicaId, { readonly signs: boolean; readonly atMs: number }>();
  private readonly others: readonly Validator[];
  private readonly quorum: number;

  constructor(
    private readonly settings: Pick<LedgerSettings, "validators" | "self">,
    private readonly replica: Pick<Replica, "isSilent" | "evidence">,
    private readonly ports: PeerPorts,
  ) {
    this.others = [...settings.validators.keys()].filter((validator) => validator !== settings.self);
    this.quorum = new Validators(settings.validators.length).quorum;
  }

  /** The number of other validators that are connected and whose votes count. */
  get signing(): number {
    const { features, validators } = this.ports.engine;
    return this.others.filter((validator) => {
      const peer = this.connected(validator);
      if (peer === undefined || this.replica.evidence.has(validator)) return false;
      // Below this level, a validator cannot announce itself.
      return validators.get(peer) ?? (features.announced < RESTORE_LEVEL || !features.knows(peer, RESTORE_LEVEL));
    }).length;
  }

  /** The other validators that have said that they do not sign, or that were replaced and have not rejoined yet. */
  get silent(): Validator[] {
    const { engine, nodes } = this.ports;
    return this.others.filter((validator) => {
      const peer = this.peerOf(validator) ?? 0;
      // The founders have the first replica ids, and also begin without an incarnation.
      const isAwaited = peer > this.settings.validators.length && nodes().get(peer)?.incarnation === 0;
      return !(engine.validators.get(peer) ?? !isAwaited);
    });
  }

  /** The other validators that are silent, convicted or not members of the cluster. */
  get lost(): Validator[] {
    const { silent, replica } = this;
    return this.others.filter(
      (validator) =>
        silent.includes(validator) || replica.evidence.has(validator) || this.peerOf(validator) === undefined,
    );
  }

  /** Tells every node, validator or not, whether this one signs. Call on every tick. */
  announce(nowMs: number): void {
    const { engine, nodes } = this.ports;
    const signs = !this.replica.isSilent;
    this.hasSeenQuorum ||= Number(signs) + this.signing >= this.quorum;
    for (const peer of nodes().keys()) {
      const told = this.told.get(peer);
      if (!engine.isConnected(peer) || !engine.features.knows(peer, RESTORE_LEVEL)) this.told.delete(peer);
      else if (told?.signs !== signs || nowMs - told.atMs >= ANNOUNCE_MS) {
        this.told.set(peer, { signs, atMs: nowMs });
        engine.send(peer, { type: "validator", signs });
      }
    }
  }

  /** Returns undefined if the validator is disconnected or has not announced `LEDGER_LEVEL`. */
  connected(validator: Validator): ReplicaId | undefined {
    const { engine } = this.ports;
    const peer = this.peerOf(validator);
    return peer !== undefined && engine.isConnected(peer) && engine.features.knows(peer, LEDGER_LEVEL)
      ? peer
      : undefined;
  }

  validatorOf(peer: ReplicaId): Validator | undefined {
    const nodeId = this.ports.nodes().get(peer)?.nodeId;
    const validator = nodeId === undefined ? -1 : this.settings.validators.indexOf(nodeId);
    return validator < 0 ? undefined : validator;
  }

  /** The newest replica, because a node that is being replaced has two. */
  private peerOf(validator: Validator): ReplicaId | undefined {
    let newest: ReplicaId | undefined;
    for (const [peer, node] of this.ports.nodes()) {
      if (node?.nodeId === this.settings.validators[validator]) newest = Math.max(peer, newest ?? 0);
    }
    return newest;
  }
}
