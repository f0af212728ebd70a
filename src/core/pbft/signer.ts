import { assert } from "../kernel/assert.ts";
import type { Digest, Sha256 } from "../kernel/digest.ts";
import { makeBundle, outcomeDigest } from "./content.ts";
import type { ReplicaOptions, Sign } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import { type Realm, type Statement, statementBytes } from "./statement.ts";
import type { Batch, Bundle, NewView, Outcome, ReplicaId, PbftRequest, ViewChange } from "./types.ts";
import { newViewDigest, viewChangeDigest } from "./view-codec.ts";

/**
 * Signs and queues all of this replica's statements. Each statement can be signed again after a crash, from a
 * {@link LedgerRecord}.
 */
export class Signer {
  private readonly self: ReplicaId;
  private readonly realm: Realm;
  private readonly sha256: Sha256;
  /** Undefined while the node lacks this replica's key. */
  key: Sign | undefined;
  /** Set if the replica may have forgotten its votes. It then never signs with this key again (rule P5). */
  isSilenced: boolean;

  constructor(
    options: Pick<ReplicaOptions, "self" | "realm" | "sha256" | "sign" | "observes">,
    private readonly outbox: Outbox,
  ) {
    this.self = options.self;
    this.realm = options.realm;
    this.sha256 = options.sha256;
    this.key = options.sign;
    this.isSilenced = options.observes;
  }

  get isSilent(): boolean {
    return this.isSilenced || this.key === undefined;
  }

  bundle(number: number, requests: readonly PbftRequest[]): Bundle | undefined {
    if (this.isSilent) return undefined;
    const { self: replica, sha256 } = this;
    const unsigned = makeBundle(sha256, { replica, number, requests, signature: new Uint8Array(0) });
    const signature = this.sign({ type: "bundle", view: 0, number, digest: unsigned.digest });
    const bundle = { ...unsigned, signature };
    this.outbox.keep({ type: "bundle", bundle });
    this.outbox.send("all", { type: "bundle", bundle });
    return bundle;
  }

  /** @returns the pre-prepare's signature */
  prePrepare(view: number, batch: number, { header, digest }: Batch): Uint8Array {
    assert(!this.isSilent, "a silent replica must not propose");
    const signature = this.sign({ type: "prePrepare", view, number: batch, digest });
    this.outbox.keep({ type: "accepted", view, batch, digest, signature });
    this.outbox.send("all", { type: "prePrepare", view, batch, header, digest, signature });
    return signature;
  }

  vote(type: "prepare" | "commit", view: number, batch: number, digest: Digest): void {
    if (this.isSilent) return;
    const signature = this.sign({ type, view, number: batch, digest });
    this.outbox.send("all", { type, view, batch, digest, replica: this.self, signature });
  }

  executed(batch: number, outcome: Outcome): void {
    if (this.isSilent) return;
    const digest = outcomeDigest(this.sha256, outcome);
    const signature = this.sign({ type: "executed", view: 0, number: batch, digest });
    this.outbox.send("all", { type: "executed", batch, outcome, replica: this.self, signature });
  }

  viewChange(content: Pick<ViewChange, "view" | "stable" | "prepared">): void {
    if (this.isSilent) return;
    const whole = { type: "viewChange", replica: this.self, ...content } as const;
    const digest = viewChangeDigest(this.sha256, whole);
    const signature = this.sign({ type: "viewChange", view: content.view, number: 0, digest });
    const viewChange = { ...whole, signature };
    this.outbox.keep({ type: "viewChange", viewChange });
    this.outbox.send("all", viewChange);
  }

  /** @param chosen the batches that the view starts with; each is signed as a pre-prepare */
  newView(
    view: number,
    viewChanges: readonly ViewChange[],
    chosen: readonly { readonly batch: number; readonly digest: Digest }[],
  ): void {
    if (this.isSilent) return;
    const signed = chosen.map(({ batch, digest }) => {
      return { batch, digest, signature: this.sign({ type: "prePrepare", view, number: batch, digest }) };
    });
    const whole: Omit<NewView, "signature"> = { type: "newView", view, viewChanges, chosen: signed };
    const digest = newViewDigest(this.sha256, whole);
    const newView = { ...whole, signature: this.sign({ type: "newView", view, number: 0, digest }) };
    this.outbox.keep({ type: "entered", newView });
    this.outbox.send("all", newView);
  }

  private sign(statement: Statement): Uint8Array {
    assert(this.key !== undefined, "a replica without its key must not sign");
    return this.key(statementBytes(this.realm, statement));
  }
}
