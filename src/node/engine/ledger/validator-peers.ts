import type { Term } from "../../../core/ledger/term.ts";
import { keepsKey, type Members } from "../../../core/ledger/validator-sets.ts";
import type { ReplicaId as Validator } from "../../../core/pbft/types.ts";
import type { NodeFacts, ReplicaId } from "../../../core/raft/types.ts";
import type { GroupDependencies } from "../consensus/group-dependencies.ts";
import type { AnnouncedValidators } from "./announced-validators.ts";
import { GenesisTag } from "./genesis-tag.ts";
import type { LedgerSettings } from "./ledger-settings.ts";

/** The interval at which a validator repeats whether it signs, because that message can be lost with its connection. */
const ANNOUNCE_MS = 1_000;

export interface ValidatorPeerDependencies {
  readonly engine: Pick<GroupDependencies, "send" | "isConnected">;
  readonly validators: AnnouncedValidators;
  /** The known nodes of the cluster. */
  readonly nodes: () => ReadonlyMap<ReplicaId, NodeFacts | undefined>;
}

/**
 * Maps the other validators to peers, and knows which of them sign. The announcements are unsigned and serve only to
 * refuse or forward requests early: a validator that lies about itself does no more harm than one that stays silent.
 */
export class ValidatorPeers {
  /** Whether this process has ever been connected to enough signing validators for a quorum. */
  hasSeenQuorum = false;
  /** What this node last told each connected peer about whether it signs, and when. */
  private readonly told = new Map<ReplicaId, { readonly signs: boolean; readonly atMs: number }>();
  private readonly tag: GenesisTag;

  constructor(
    private readonly host: { readonly term: Term; readonly settings: Pick<LedgerSettings, "genesis" | "node"> },
    private readonly deps: ValidatorPeerDependencies,
  ) {
    this.tag = new GenesisTag(host.settings.genesis);
  }

  /** Sends a frame of the ledger's protocol, if the node is connected. */
  send(node: string, frame: Uint8Array): void {
    const peer = this.connected(node);
    if (peer === undefined) return;
    this.deps.engine.send(peer, { type: "ledger", payload: this.tag.add(frame) });
  }

  /** @returns undefined if the peer runs under another genesis, whose valid signatures would look forged here */
  frameFrom(payload: Uint8Array): Uint8Array | undefined {
    return this.tag.remove(payload);
  }

  private get others(): Validator[] {
    const { set, self } = this.host.term;
    return [...set.nodes.keys()].filter((validator) => validator !== self);
  }

  /** The number of other validators that are connected and whose votes count. */
  get signing(): number {
    return this.others.filter((validator) => this.signs(validator)).length;
  }

  private signs(validator: Validator): boolean {
    const { validators } = this.deps;
    const peer = this.connected(this.nameOf(validator));
    if (peer === undefined || this.host.term.replica.evidence.has(validator)) return false;
    return validators.get(peer) === true;
  }

  /**
   * How many validators of a proposed set could sign: those that keep their key and sign now, and those that get a new
   * key and run the ledger.
   */
  signingIn(next: Members): number {
    const { term, settings } = this.host;
    return next.nodes.filter((node) => {
      if (!keepsKey(term.set, next, node)) return node === settings.node || this.runsLedger(node);
      return node === settings.node ? !term.replica.isSilent : this.signs(term.idOf(node));
    }).length;
  }

  /** The connected nodes that run the ledger but are not in the present validator set. */
  get followers(): string[] {
    const { term, settings } = this.host;
    const names = new Set([...this.deps.nodes().values()].flatMap((facts) => facts?.nodeId ?? []));
    return [...names].filter(
      (node) => node !== settings.node && !term.set.nodes.includes(node) && this.runsLedger(node),
    );
  }

  private runsLedger(node: string): boolean {
    return this.deps.validators.has(this.connected(node) ?? 0);
  }

  /** The other validators that have said that they do not sign, or that were replaced and have not rejoined yet. */
  get silent(): Validator[] {
    const { validators, nodes } = this.deps;
    return this.others.filter((validator) => {
      const peer = this.peerOf(this.nameOf(validator)) ?? 0;
      // A replacement that has not joined yet has incarnation 0. Initial members also begin with 0, so they are told
      // apart by their replica ids, which are the lowest.
      const isAwaited = peer > this.host.settings.genesis.nodes.length && nodes().get(peer)?.incarnation === 0;
      return !(validators.get(peer) ?? !isAwaited);
    });
  }

  /** The other validators that do not sign, have been proven faulty, or are not members of the cluster. */
  get lost(): Validator[] {
    const { silent } = this;
    const { replica } = this.host.term;
    return this.others.filter(
      (validator) =>
        silent.includes(validator) ||
        replica.evidence.has(validator) ||
        this.peerOf(this.nameOf(validator)) === undefined,
    );
  }

  /** The other validators, and whether each counts for a quorum now. `peer` is 0 for one that is not a member. */
  get possibleSigners(): { readonly peer: ReplicaId; readonly signs: boolean }[] {
    const { lost } = this;
    return this.others.map((validator) => ({
      peer: this.peerOf(this.nameOf(validator)) ?? 0,
      signs: !lost.includes(validator) && this.signs(validator),
    }));
  }

  /** Tells every node, validator or not, whether this one signs. Call on every tick. */
  announce(nowMs: number): void {
    const { engine, nodes } = this.deps;
    const { replica, validators } = this.host.term;
    const signs = !replica.isSilent;
    this.hasSeenQuorum ||= Number(signs) + this.signing >= validators.quorum;
    for (const peer of nodes().keys()) {
      const told = this.told.get(peer);
      if (!engine.isConnected(peer)) this.told.delete(peer);
      else if (told?.signs !== signs || nowMs - told.atMs >= ANNOUNCE_MS) {
        this.told.set(peer, { signs, atMs: nowMs });
        engine.send(peer, { type: "validator", signs });
      }
    }
  }

  /** Returns undefined if the node is disconnected. */
  connected(node: string): ReplicaId | undefined {
    const { engine } = this.deps;
    const peer = this.peerOf(node);
    return peer !== undefined && engine.isConnected(peer) ? peer : undefined;
  }

  validatorOf(peer: ReplicaId): Validator | undefined {
    const nodeId = this.deps.nodes().get(peer)?.nodeId;
    const validator = nodeId === undefined ? -1 : this.host.term.set.nodes.indexOf(nodeId);
    return validator < 0 ? undefined : validator;
  }

  private nameOf(validator: Validator): string {
    return this.host.term.set.nodes[validator] ?? "";
  }

  /** The replica id of the named node. Picks the newest, because a node that is being replaced has two. */
  private peerOf(name: string): ReplicaId | undefined {
    let newest: ReplicaId | undefined;
    for (const [peer, node] of this.deps.nodes()) {
      if (node?.nodeId === name) newest = Math.max(peer, newest ?? 0);
    }
    return newest;
  }
}
