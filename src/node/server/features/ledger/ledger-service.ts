import { unreachable } from "../../../../core/kernel/assert.ts";
import type { RequestResult } from "../../../../core/ledger/ledger.ts";
import type { MakeAdversary } from "../../../../core/pbft/adversary.ts";
import { ApiError, throwIfRefused } from "../../../../api/errors.ts";
import { checkFeature } from "../../../admission.ts";
import type { LedgerHost, LedgerTicket } from "../../../engine/ledger/ledger-host.ts";
import type { SignatureChecks } from "../../../engine/ledger/signature-verifier.ts";
import type { Ed25519KeyPair } from "../../../io/crypto/ed25519.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { EntryProof } from "../../../../core/ledger/proof.ts";
import {
  type Change,
  changeIn,
  keepsKey,
  refusalOfChange,
  type ValidatorSet,
} from "../../../../core/ledger/validator-sets.ts";
import { requestBytes } from "../../../../core/pbft/statement.ts";
import type { Client, PbftRequest } from "../../../../core/pbft/types.ts";
import { Validators } from "../../../../core/pbft/validators.ts";
import { sleep } from "../../plumbing/base/promises.ts";
import { earlierEntry } from "./earlier-entry.ts";
import type { OwnKeyClaim } from "./key-claim.ts";
import type { OwnKeys } from "./own-keys.ts";
import type { PastLedgers } from "./past-ledgers.ts";
import type { SigningPolicy } from "./silence.ts";
import { LedgerTexts } from "./texts.ts";

/** A client's request to append an entry. */
export interface WantedEntry {
  readonly operation: Uint8Array;
  /** Undefined submits the request in the node's own name. */
  readonly client: Client | undefined;
  readonly timestamp: number | undefined;
}

/** Simulated Byzantine behaviours by name. */
export type Adversaries = Readonly<Record<string, MakeAdversary>>;

/** How long the first requests after a start wait for this node to connect to a quorum of validators. */
const QUORUM_WAIT_MS = 5_000;
/** How long requests wait for the nodes of a new validator set to find their keys. */
const CHANGE_WAIT_MS = 2_000;
const HAND_OVER_MS = 5_000;
const QUORUM_POLL_MS = 50;
/** Request timeout, long enough for several view changes. */
const ANSWER_MS = 15_000;

type Answer = Parameters<LedgerTicket>[0];

/** The ledger interface for request handlers. */
export class LedgerService {
  /** The ledgers that this one continues, if any. */
  past: PastLedgers | undefined;
  private pending = 0;
  private waitsUntilMs: number | undefined;

  constructor(
    readonly host: LedgerHost,
    private readonly checks: SignatureChecks,
    /** Undefined unless the node runs with `--chaos`. */
    readonly adversaries: Adversaries | undefined,
    private readonly silence: Pick<SigningPolicy, "isClosed" | "reason">,
    private readonly ownKeys?: Pick<OwnKeys, "present">,
    readonly claim?: Pick<OwnKeyClaim, "tick">,
  ) {}

  /** The node's newest key pair as a validator, if the node has a secrets file. */
  get keys(): Ed25519KeyPair | undefined {
    return this.ownKeys?.present;
  }

  get texts(): LedgerTexts {
    return new LedgerTexts(this.host.settings.genesis.nodes, this.sets, (sequence) => this.past?.of(sequence)?.texts);
  }

  get validators(): Validators {
    return this.host.term.validators;
  }

  /** The validator sets so far. The last one is the present set. */
  get sets(): readonly ValidatorSet[] {
    return this.host.sets;
  }

  /** The proof of each change of validators, oldest first. */
  get changes(): readonly EntryProof[] {
    return this.host.archive.changes;
  }

  get operatorKey(): Uint8Array | undefined {
    return this.host.settings.genesis.operatorKey;
  }

  /** Number of requests in flight. */
  get pendingCount(): number {
    return this.pending;
  }

  /** Whether a restore or recovery has ended this ledger. */
  get isClosed(): boolean {
    return this.host.replica.isSilent && this.silence.isClosed;
  }

  /** Why this node has stopped signing, if it has. */
  get whySilent(): string | undefined {
    const { replica, term, settings } = this.host;
    if (!replica.isSilent) return undefined;
    if (this.isClosed) return this.silence.reason;
    if (!term.isMember) return `${settings.node} is not a validator: it follows the ledger and signs nothing.`;
    if (replica.isSilenced) return this.silence.reason;
    return `${settings.node} signs nothing until its secrets file has its new key, ${term.set.keys[term.self]?.toHex()}.`;
  }

  /**
   * Appends an entry, and resolves with its proof once it is certified. A retry gets the proof of the entry that its
   * first attempt appended, which may be in an earlier ledger.
   *
   * @throws {ApiError}
   */
  async submit(wanted: WantedEntry): Promise<EntryProof> {
    throwIfRefused(checkFeature("maxLedgerRequests", this.pending));
    this.pending++;
    try {
      const earlier = this.past && !this.isLedgersOwn(wanted) && (await earlierEntry(this.past, this, wanted));
      if (earlier) return earlier;
      await this.checkSignature(wanted);
      this.refuseWithoutRoom();
      this.refuseWithoutQuorum();
      const { client = { type: "vouched", name: "" }, timestamp = this.host.nextTimestamp(), operation } = wanted;
      const request = { client, timestamp, operation };
      const change = changeIn(request, this.operatorKey);
      if (change !== undefined) this.checkChange(change);
      const proof = this.proofOf(await this.order(request), operation);
      if (change !== undefined) await this.handedOver(proof);
      return proof;
    } finally {
      this.pending--;
    }
  }

  /**
   * Whether the request is signed by the operator or by this node. Both get new keys with each ledger, so the request
   * cannot be a retry of an earlier ledger's entry, and need not wait until the earlier ledgers have been fetched.
   */
  private isLedgersOwn({ client }: WantedEntry): boolean {
    if (client?.type !== "signed") return false;
    return [this.operatorKey, this.keys?.publicKey].some((key) => key?.toHex() === client.publicKey.toHex());
  }

  /**
   * Appends a change of validators that the operator has signed, and resolves with its proof.
   *
   * @throws {ApiError} Only after `outcome_unknown` can the change have taken effect.
   */
  async changeValidators(wanted: WantedEntry): Promise<EntryProof> {
    const { client, timestamp = 0, operation } = wanted;
    if (client?.type !== "signed" || client.publicKey.toHex() !== this.operatorKey?.toHex()) {
      throw new ApiError("bad_signature", {
        message: "Only the operator key of the genesis file can change the validators.",
      });
    }
    if (changeIn({ client, timestamp, operation }, this.operatorKey) === undefined) {
      const message = `A change must list 1 to ${limits.maxValidators} validators, each node and key once, in its exact form.`;
      throw new ApiError("bad_request", { message });
    }
    return this.submit(wanted);
  }

  /**
   * Waits until the new validator set has taken over. Ending a set takes more signatures than certifying the change's
   * entry, and the operator must keep the old keys until then.
   */
  private async handedOver({ sequence }: EntryProof): Promise<void> {
    const untilMs = performance.now() + HAND_OVER_MS;
    while (this.host.term.set.change < sequence) {
      if (performance.now() >= untilMs) {
        const message = `The change is entry ${sequence}, but takes effect only once a quorum of the old validators has signed it.`;
        throw new ApiError("outcome_unknown", { message });
      }
      await sleep(QUORUM_POLL_MS);
    }
  }

  /** Refuses a change that the validators would refuse, or that they would accept but that would stall the ledger. */
  private checkChange(change: Change): void {
    const { mayChange, sets, term, peers, settings } = this.host;
    if (!mayChange) throw new ApiError("feature_level");
    const refusal = refusalOfChange(sets, change);
    if (refusal !== undefined) throw refusalError(refusal);
    const absent = change.nodes.find((node) => {
      return !keepsKey(term.set, change, node) && node !== settings.node && peers.connected(node) === undefined;
    });
    const needed = new Validators(change.nodes.length).quorum;
    const reachable = peers.signingIn(change);
    if (absent === undefined && reachable >= needed) return;
    const why =
      absent === undefined
        ? `The next set needs ${needed} validators that sign but would have only ${reachable}: start the others with --genesis and --secrets.`
        : `${absent} must be a running member of the cluster before it gets a key.`;
    throw new ApiError("no_quorum", { message: `${why} The change had no effect.`, details: { needed, reachable } });
  }

  /** @throws {ApiError} unless a client with a key has signed the request for this ledger */
  async checkSignature({ client, timestamp = 0, operation }: WantedEntry): Promise<void> {
    if (client?.type !== "signed") return;
    const { publicKey: signer, signature } = client;
    const bytes = requestBytes(this.host.settings.realm.clusterId, timestamp, operation);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.checks.check([{ signer, bytes, signature }], resolve);
    if (!(await promise)) throw new ApiError("bad_signature");
  }

  private refuseWithoutRoom(): void {
    const { refusal, settings } = this.host;
    if (refusal === undefined) return;
    const { node } = settings;
    const message = `The disk of ${node} is full, and the request had no effect. Free some space or use another validator.`;
    throw new ApiError("disk_full", { message, details: { nodes: [node] } });
  }

  /**
   * After a start or a change of validators, waits a few seconds at most to learn whether a quorum signs. Otherwise the
   * first requests would be refused only because the validators have not connected yet.
   */
  async started(): Promise<void> {
    const untilMs = (this.waitsUntilMs ??= performance.now() + QUORUM_WAIT_MS);
    const { peers } = this.host;
    while (!this.isClosed && !peers.hasSeenQuorum && peers.silent.length === 0 && performance.now() < untilMs) {
      await sleep(QUORUM_POLL_MS);
    }
    while (this.host.sinceChangeMs < CHANGE_WAIT_MS && this.host.reachable < this.validators.quorum) {
      await sleep(QUORUM_POLL_MS);
    }
  }

  /** Runs before submitting, so that the errors thrown here guarantee that the request had no effect (rule Q2). */
  private refuseWithoutQuorum(): void {
    const { whySilent, host } = this;
    if (whySilent !== undefined) throw new ApiError("cannot_sign", { message: whySilent });
    const needed = this.validators.quorum;
    const reachable = host.reachable;
    if (reachable >= needed && host.signs) return;
    const message = `The ledger needs ${needed} validators that sign but can reach only ${reachable}. The request had no effect.`;
    throw new ApiError("no_quorum", { message, details: { needed, reachable } });
  }

  private async order(request: PbftRequest): Promise<Answer> {
    const { promise, resolve, reject } = Promise.withResolvers<Answer>();
    const timer = setTimeout(() => {
      const { reachable } = this.host;
      reject(new ApiError("outcome_unknown", { details: { needed: this.validators.quorum, reachable } }));
    }, ANSWER_MS);
    this.host.submit(request, resolve);
    return promise.finally(() => clearTimeout(timer));
  }

  private proofOf({ end }: Answer, operation: Uint8Array): EntryProof {
    if (end.type === "refused") throw refusalError(end.reason);
    const proof = this.host.archive.prove(end.sequence);
    if (proof === undefined) throw new ApiError("outcome_unknown");
    // The client has used this timestamp before. That is a valid retry only if the operation is the same.
    if (end.type === "repeated" && Buffer.compare(proof.request.operation, operation) !== 0) {
      throw new ApiError("timestamp_reused", { details: { sequence: end.sequence } });
    }
    return proof;
  }
}

/** The error for a request that was refused, and so added no ledger entry. */
function refusalError(reason: Extract<RequestResult, { type: "refused" }>["reason"]): ApiError {
  switch (reason) {
    case "stale_timestamp":
      return new ApiError("stale_timestamp");
    case "too_many_clients":
      return new ApiError("limit", { details: { limit: "maxNodeClients" } });
    case "too_many_sets":
      return new ApiError("limit", { details: { limit: "maxValidatorSets" } });
    case "not_signing":
      return new ApiError("cannot_sign", { message: "This node has stopped signing. The request had no effect." });
    case "other_set":
      return badChange("It does not name the present validator set: it was made before, or another one came first.");
    case "used_key":
      return badChange("It gives a node a key that a validator has had before.");
    case "same_set":
      return badChange("It lists the present validators and keys.");
    default:
      return unreachable(reason);
  }
}

function badChange(why: string): ApiError {
  return new ApiError("bad_request", { message: `The change had no effect. ${why}` });
}
