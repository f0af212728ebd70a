import { assert } from "../kernel/assert.ts";
import type { Digest, Sha256 } from "../kernel/digest.ts";
import { limits } from "../kernel/limits.ts";
import { frameOf, messagesIn, setOfFrame } from "../pbft/frames.ts";
import { newestSet, settledBefore } from "../pbft/journal.ts";
import type { Bounds, Sign, Timing } from "../pbft/options.ts";
import type { Effects } from "../pbft/outbox.ts";
import type { LedgerRecord } from "../pbft/records.ts";
import { Replica } from "../pbft/replica.ts";
import type { Message, ReplicaId } from "../pbft/types.ts";
import type { ClientBounds } from "./clients.ts";
import { EndedSets, type SettledHistory } from "./ended-sets.ts";
import { type BatchExecution, Ledger, type LedgerProgram } from "./ledger.ts";
import { PendingRequests } from "./pending-requests.ts";
import { Term } from "./term.ts";
import { type InitialValidators, keepsKey, keyOf, type ValidatorSet } from "./validator-sets.ts";

/**
 * A frame buffered for the next validator set counts as at least this many bytes, so that the limit on bytes also
 * bounds the number of frames.
 */
const MIN_FRAME_BYTES = 256;

export interface SuccessionSettings {
  readonly genesis: InitialValidators & { readonly clusterId: Digest };
  /** This node's name. */
  readonly node: string;
  /** Returns the signing function for a public key, or undefined while this node lacks the private key. */
  readonly signerOf: (key: Uint8Array) => Sign | undefined;
  readonly sha256: Sha256;
  readonly program: LedgerProgram;
  readonly bounds: Bounds;
  readonly timing: Timing;
  readonly clientBounds?: ClientBounds;
}

export interface SuccessionDependencies {
  readonly history: SettledHistory;
  /**
   * Executes the stored batches up to `last`, or up to the end of the store if that comes first. See {@link replay}.
   */
  readonly replay: (ledger: Ledger, last: number) => void;
  readonly clock: { monotonicMs(): number; wallMs(): number };
  /** Whether all validators run a release that supports changes of the validator set. */
  readonly mayEnd: () => boolean;
  /** Whether a restore or recovery has ended the ledger, so that no validator signs again. */
  readonly isClosed?: () => boolean;
  /**
   * Whether this node may sign with the new key that it has in this set. True only if the node's log is certain to hold
   * every vote that the key has signed (rule P5).
   */
  readonly mayUseNewKey: (set: ValidatorSet) => boolean;
  readonly onExecuted: (execution: BatchExecution) => void;
  /** Receives a message of the present set, with unverified signatures. */
  readonly onMessage: (from: ReplicaId, message: Message) => void;
  /** Called when the next validator set has taken over. The old set's messages must not reach the new replica. */
  readonly onTerm: () => void;
  /** Sends a frame immediately. The frame depends on no record, so it need not wait for a flush. */
  readonly send: (node: string, frame: Uint8Array) => void;
}

/**
 * Runs one replica after another over a single ledger, one for each validator set (rule P6).
 *
 * A set ends with the batch that holds a change of validators. The set may have committed later batches, but no honest
 * replica executes them, so none of their entries can be certified, and their requests are submitted again. Once a
 * quorum has signed the outcome of the last batch and that batch is stored, the next set starts after it, in view 0.
 */
export class Succession<Ticket> {
  readonly ledger: Ledger;
  readonly pending = new PendingRequests<Ticket>(0);
  term: Term;
  private readonly ended: EndedSets;
  /** Buffered frames of the next validator set, from nodes that switched to that set before this node. */
  private readonly early = new Map<string, { bytes: number; readonly frames: Uint8Array[] }>();
  /** Whether the host has taken the effects that store the set's last batch. The next turn then starts the next set. */
  private isStored = false;
  private refilledAtMs = Number.NEGATIVE_INFINITY;

  /** @param lostIn given only if log records were lost: the newest validator set in which this node may have signed */
  constructor(
    private readonly settings: SuccessionSettings,
    private readonly deps: SuccessionDependencies,
    logged: readonly LedgerRecord[],
    lostIn?: ValidatorSet,
  ) {
    const { genesis: initialValidators, sha256, program, bounds, clientBounds = limits } = settings;
    const onExecuted = (execution: BatchExecution): void => {
      deps.onExecuted(execution);
      this.pending.execute(execution);
    };
    this.ledger = new Ledger({ sha256, initialValidators, program, bounds: clientBounds, onExecuted });
    this.ended = new EndedSets(deps.history, bounds);
    const { number, start, records } = lostIn === undefined ? newestSet(logged) : { ...lostIn, records: [] };
    deps.replay(this.ledger, Math.max(start, settledBefore(records)));
    if (this.ledger.set.number < number) this.ledger.handOver();
    assert(this.ledger.set.number === number, "the stored batches lead to the validator set of the records");
    this.term = this.open(records, lostIn !== undefined);
    if (lostIn !== undefined && number > 1) this.term.replica.renew();
  }

  private open(records: readonly LedgerRecord[], observes: boolean): Term {
    const { settings, deps, ledger } = this;
    const { sha256, bounds, timing } = settings;
    const { history, mayEnd, isClosed, clock } = deps;
    const { set } = ledger;
    const realm = { clusterId: settings.genesis.clusterId, validatorSet: set.number };
    const shared = { replicas: set.nodes.length, realm, start: set.start, sha256, bounds, timing, history, mayEnd };
    return new Term(set, realm, settings, (self) => {
      this.pending.restart(self);
      const options = { ...shared, self, sign: this.signer(), application: ledger, observes, isClosed };
      return new Replica(options, records, clock.monotonicMs(), clock.wallMs());
    });
  }

  /** Signs as this node in the present set, if the node has that key. */
  signer(): Sign | undefined {
    const key = keyOf(this.ledger.set, this.settings.node);
    return key && this.settings.signerOf(key);
  }

  /** Whether a request or a view change is pending, so that a timeout may fire. */
  get isWaiting(): boolean {
    return this.pending.size > 0 || this.term.replica.isWaiting;
  }

  tick(nowMs: number, wallMs: number): void {
    const { replica } = this.term;
    const sign = replica.hasKey ? undefined : this.signer();
    if (sign !== undefined) replica.useKey(sign);
    replica.tick(nowMs, wallMs);
    if (nowMs - this.refilledAtMs < this.settings.timing.statusIntervalMs) return;
    this.refilledAtMs = nowMs;
    this.ended.refill();
  }

  receive(node: string, frame: Uint8Array): void {
    const { term, settings, deps } = this;
    const { replica, set } = term;
    const from = term.idOf(node);
    const number = setOfFrame(frame) ?? 0;
    if (number === 0) replica.suspect(from, "badMessage");
    else if (number < set.number) this.answerEnded(node, number, frame);
    else if (number > set.number) this.keepEarly(node, number, frame);
    // Drop messages from a replica that is proven faulty before paying for signature checks (rule P3).
    else if (!replica.evidence.has(from)) {
      for (const message of messagesIn(frame, settings.sha256)) {
        if (message === undefined) replica.suspect(from, "badMessage");
        else if (term.accepts(from, message)) deps.onMessage(from, message);
      }
    }
  }

  private answerEnded(node: string, set: number, frame: Uint8Array): void {
    const last = this.ledger.sets[set]?.start ?? 0;
    const answers = messagesIn(frame, this.settings.sha256).flatMap((message) => {
      return message === undefined ? [] : this.ended.answer(node, last, message);
    });
    if (answers.length > 0) this.deps.send(node, frameOf(answers, set));
  }

  private keepEarly(node: string, set: number, frame: Uint8Array): void {
    this.term.replica.hurry();
    const kept = this.early.get(node) ?? { bytes: 0, frames: [] };
    const bytes = Math.max(frame.length, MIN_FRAME_BYTES);
    if (set !== this.term.set.number + 1 || kept.bytes + bytes > limits.maxEarlyFrameBytes) return;
    kept.bytes += bytes;
    kept.frames.push(new Uint8Array(frame));
    this.early.set(node, kept);
  }

  /**
   * Submits the pending requests and returns the effects of this event-loop turn. The previous effects must have been
   * persisted.
   *
   * @param maxBundles the bound on this node's bundles in flight
   */
  takeEffects(maxBundles: number): Effects {
    if (this.isStored) this.handOver();
    const { replica } = this.term;
    this.pending.submit((requests) => (replica.pendingBundles < maxBundles ? replica.submit(requests) : undefined));
    this.isStored = replica.isFinished;
    return replica.takeEffects();
  }

  /**
   * Starts the next validator set. A node that keeps its key also keeps the evidence against that key, and any ban on
   * signing with it. A new key inherits neither.
   */
  private handOver(): void {
    const { ledger, deps, settings } = this;
    const { set: before, replica } = this.term;
    ledger.handOver();
    const { set } = ledger;
    const records: LedgerRecord[] = [];
    for (const [id, { first, second, set: signedIn = before.number }] of replica.evidence) {
      const node = before.nodes[id] ?? "";
      if (!keepsKey(before, set, node)) continue;
      const now = set.nodes.indexOf(node);
      const evidence = { first: { ...first, replica: now }, second: { ...second, replica: now }, set: signedIn };
      records.push({ type: "evidence", evidence });
    }
    const isSilenced = keepsKey(before, set, settings.node)
      ? replica.isSilenced
      : set.nodes.includes(settings.node) && !deps.mayUseNewKey(set);
    this.term = this.open(records, isSilenced);
    this.term.replica.renew();
    this.term.replica.hurry();
    this.isStored = false;
    deps.onTerm();
    const early = [...this.early];
    this.early.clear();
    for (const [node, { frames }] of early) for (const frame of frames) this.receive(node, frame);
  }
}

/** Executes stored batches up to `last`. If that batch ends a validator set, the caller must still call `handOver`. */
export function replay(ledger: Ledger, last: number, history: Pick<SettledHistory, "read">): void {
  while (ledger.executed < last) {
    const settled = history.read(ledger.executed + 1);
    assert(settled !== undefined, "the store holds every batch up to its last");
    if (ledger.isEnded) ledger.handOver();
    ledger.execute(settled.body);
  }
}
