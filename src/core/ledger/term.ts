import type { Sha256 } from "../kernel/digest.ts";
import type { Adversary } from "../pbft/adversary.ts";
import type { Outgoing } from "../pbft/outbox.ts";
import type { Replica } from "../pbft/replica.ts";
import { RequiredSignatures, type Claim } from "../pbft/required-signatures.ts";
import type { Realm } from "../pbft/statement.ts";
import type { Message, ReplicaId } from "../pbft/types.ts";
import { Validators } from "../pbft/validators.ts";
import type { ValidatorSet } from "./validator-sets.ts";

/** The stand-in key for an unknown signer. It is a curve point of small order, for which no signature is accepted. */
const NO_KEY = new Uint8Array(32);

/**
 * One node's state for the lifetime of one validator set. A node that is not in the set still executes the set's
 * batches, with a replica that has no signing key.
 */
export class Term {
  readonly validators: Validators;
  /** This node's replica id. */
  readonly self: ReplicaId;
  readonly replica: Replica;
  /** Node names by replica id: first the validators, then other nodes in the order in which this node saw them. */
  private readonly nodes: string[];
  private readonly required: RequiredSignatures;

  constructor(
    readonly set: ValidatorSet,
    readonly realm: Realm,
    { node, sha256 }: { readonly node: string; readonly sha256: Sha256 },
    makeReplica: (self: ReplicaId) => Replica,
  ) {
    this.validators = new Validators(set.nodes.length);
    this.nodes = [...set.nodes];
    this.required = new RequiredSignatures(realm, this.validators, sha256);
    this.self = this.idOf(node);
    this.replica = makeReplica(this.self);
  }

  get isMember(): boolean {
    return this.validators.has(this.self);
  }

  idOf(node: string): ReplicaId {
    const id = this.nodes.indexOf(node);
    return id < 0 ? this.nodes.push(node) - 1 : id;
  }

  /** Selects the messages to send to `node`. A node that is not a validator gets no broadcasts except `status`. */
  messagesTo(node: string, messages: readonly Outgoing[], adversary: Adversary | undefined): Message[] {
    const id = this.idOf(node);
    const isMember = this.validators.has(id);
    return messages
      .filter(({ to, message }) => to === id || (to === "all" && (isMember || message.type === "status")))
      .flatMap(({ message }) => adversary?.send(id, message) ?? [message]);
  }

  /**
   * Whether to handle a message. A node outside the set cannot vote: it may only request and relay what the set has
   * decided.
   */
  accepts(from: ReplicaId, { type }: Message): boolean {
    return (
      this.validators.has(from) || type === "status" || type === "catchUp" || type === "decided" || type === "stable"
    );
  }

  /** The signatures in a message, each with its public key. */
  claimsOf(message: Message): Claim[] {
    return this.required.of(message).map(({ signer, bytes, signature }) => {
      return { signer: typeof signer === "number" ? (this.set.keys[signer] ?? NO_KEY) : signer, bytes, signature };
    });
  }
}
