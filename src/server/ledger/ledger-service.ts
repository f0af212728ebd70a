import type { MakeAdversary } from "../../pbft/adversary.ts";
import { ApiError } from "../../api/errors.ts";
import type { LedgerHost, LedgerTicket } from "../../engine/ledger/ledger-host.ts";
import type { SignatureChecks } from "../../engine/ledger/signature-verifier.ts";
import { limits } from "../../kernel/limits.ts";
import type { EntryProof } from "../../ledger/proof.ts";
import { requestBytes } from "../../pbft/statement.ts";
import type { Client, PbftRequest } from "../../pbft/types.ts";
import { Validators } from "../../pbft/validators.ts";
import type { Silence } from "./silence.ts";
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

/** How long a process's first requests wait for it to reach a quorum. */
const QUORUM_WAIT_MS = 5_000;
const QUORUM_POLL_MS = 50;
/** Request timeout, long enough for several view changes. */
const ANSWER_MS = 15_000;

type Answer = Parameters<LedgerTicket>[0];

/** The ledger interface for request handlers. */
export class LedgerService {
  readonly texts: LedgerTexts;
  readonly validators: Validators;
  private pending = 0;
  private waitsUntilMs: number | undefined;

  constructor(
    readonly host: LedgerHost,
    private readonly checks: SignatureChecks,
    /** Undefined unless the node runs with `--chaos`. */
    readonly adversaries: Adversaries | undefined,
    private readonly silence: Pick<Silence, "isClosed" | "reason">,
  ) {
    this.texts = new LedgerTexts(host.settings.validators);
    this.validators = new Validators(host.settings.validators.length);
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
    return this.host.replica.isSilent ? this.silence.reason : undefined;
  }

  /**
   * Appends an entry, and resolves with its proof once it is certified.
   *
   * @throws {ApiError}
   */
  async submit(wanted: WantedEntry): Promise<EntryProof> {
    if (this.pending >= limits.maxLedgerRequests) {
      throw new ApiError("limit", { details: { limit: "maxLedgerRequests" } });
    }
    this.pending++;
    try {
      await this.checkSignature(wanted);
      this.refuseWithoutRoom();
      this.refuseWithoutQuorum();
      const { client = { type: "vouched", name: "" }, timestamp = this.host.nextTimestamp(), operation } = wanted;
      return this.proofOf(await this.order({ client, timestamp, operation }), operation);
    } finally {
      this.pending--;
    }
  }

  private async checkSignature({ client, timestamp = 0, operation }: WantedEntry): Promise<void> {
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
    const node = settings.validators[settings.self];
    const message = `The disk of ${node} is full, and the request had no effect. Free some space or use another validator.`;
    throw new ApiError("disk_full", { message, details: { nodes: [node] } });
  }

  /** Resolves once a node that has just started knows whether a quorum signs, or after a few seconds. */
  async started(): Promise<void> {
    const untilMs = (this.waitsUntilMs ??= performance.now() + QUORUM_WAIT_MS);
    const { peers } = this.host;
    while (!this.isClosed && !peers.hasSeenQuorum && peers.silent.length === 0 && performance.now() < untilMs) {
      await Bun.sleep(QUORUM_POLL_MS);
    }
  }

  /** Runs before submitting, so that both errors guarantee that the request had no effect (rule Q2). */
  private refuseWithoutQuorum(): void {
    const { whySilent, host } = this;
    if (whySilent !== undefined) throw new ApiError("cannot_sign", { message: whySilent });
    const [needed, reachable] = [this.validators.quorum, host.reachable];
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
    if (end.type === "refused") {
      if (end.reason === "stale_timestamp") throw new ApiError("stale_timestamp");
      throw new ApiError("limit", { details: { limit: "maxNodeClients" } });
    }
    const proof = this.host.archive.prove(end.sequence);
    if (proof === undefined) throw new ApiError("outcome_unknown");
    // The timestamp was used before, either by this request or by a different one.
    if (end.type === "repeated" && Buffer.compare(proof.request.operation, operation) !== 0) {
      throw new ApiError("timestamp_reused", { details: { sequence: end.sequence } });
    }
    return proof;
  }
}
