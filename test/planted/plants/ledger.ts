import { ClientWindow } from "../../../src/core/ledger/client-window.ts";
import { Ledger } from "../../../src/core/ledger/ledger.ts";
import { Verifier } from "../../../src/core/ledger/verify.ts";
import { Certificates } from "../../../src/core/pbft/certificates.ts";
import { Conflicts } from "../../../src/core/pbft/conflicts.ts";
import { NewViews } from "../../../src/core/pbft/new-view.ts";
import { Ordering } from "../../../src/core/pbft/ordering.ts";
import { Pool } from "../../../src/core/pbft/pool.ts";
import { Postponed } from "../../../src/core/pbft/postponed.ts";
import { Retransmission } from "../../../src/core/pbft/retransmission.ts";
import { Validators } from "../../../src/core/pbft/validators.ts";
import { ViewChanger } from "../../../src/core/pbft/view-changer.ts";
import { Signer } from "../../../src/core/pbft/signer.ts";
import { Window } from "../../../src/core/pbft/window.ts";
import { patch, patchGetter } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Above every replica id. */
const UNUSED_REPLICA_ID = 1_000;
const QUORUM = "a certificate has a quorum of signers";

/** Faults in Byzantine agreement (rules P1–P9). */
export const ledgerPlants: Plants = {
  "quorum-for-four": {
    rules: ["P1"],
    breaks: "five replicas use a quorum of 2f+1",
    check: QUORUM,
    classic: "quorum of 2f+1 where n is more than 3f+1",
    ledger: { nodes: 5 },
    patches: [
      patchGetter(Validators.prototype, "quorum", () => {
        return function quorum() {
          return 2 * this.faults + 1;
        };
      }),
    ],
  },
  "other-view-changes": {
    rules: ["P2"],
    breaks:
      "a backup validates a new view against the view changes of the first q replicas instead of those in the message",
    check: "liveness",
    classic: "new view checked against the wrong view changes",
    ledger: { adversary: "silent" },
    patches: [
      patch(NewViews.prototype, NewViews.prototype.check, (original) => {
        return function check(newView) {
          const isFirst = newView.viewChanges.every(({ replica }) => replica < this["validators"].quorum);
          return isFirst ? original.call(this, newView) : undefined;
        };
      }),
    ],
  },
  "counts-signatures": {
    rules: ["P1"],
    breaks: "signatures are counted instead of distinct signers",
    check: QUORUM,
    classic: "certificate accepted without checking its signers",
    ledger: { adversary: "swapper" },
    patches: [
      patch(
        Certificates.prototype,
        Certificates.prototype.count,
        () =>
          ({ length }) =>
            length,
      ),
    ],
  },
  "forgets-the-prepared": {
    rules: ["P3"],
    breaks: "a view change omits its prepared certificates",
    check: "agreement",
    classic: "prepared request lost over a view change",
    // Only replica 1 receives the commits of view 0.
    ledger: {
      nodes: 4,
      isCalm: true,
      loses: (to, message) => message.type === "commit" && message.view === 0 && to !== 1,
    },
    patches: [
      patch(Signer.prototype, Signer.prototype.viewChange, (original) => {
        return function viewChange(content) {
          original.call(this, { ...content, prepared: [] });
        };
      }),
    ],
  },
  "second-proposal": {
    rules: ["P4"],
    breaks: "a backup votes for a second proposal in the same slot",
    check: "P4 an honest replica never contradicts itself",
    classic: "two digests in one slot",
    ledger: { adversary: "equivocator" },
    patches: [
      patch(Ordering.prototype, Ordering.prototype["offer"], (original) => {
        return function offer(slot, proposal) {
          if (slot.proposal !== undefined && slot.proposal.digest !== proposal.digest) slot.reset();
          original.call(this, slot, proposal);
        };
      }),
    ],
  },
  "believes-any-body": {
    rules: ["P8"],
    breaks: "a batch body is accepted without checking its digest",
    check: "equal results",
    classic: "body that does not match its digest",
    ledger: { adversary: "swapper" },
    patches: [
      patch(Ordering.prototype, Ordering.prototype.receive, (original) => {
        return function receive(batch, body) {
          const digest = this["core"].window.find(batch)?.missing ?? body.digest;
          original.call(this, batch, { ...body, digest });
        };
      }),
    ],
  },
  "keeps-everything": {
    rules: ["P9"],
    breaks: "stable checkpoints free no messages",
    check: "memory is bounded",
    classic: "messages kept without checkpoints",
    ledger: {},
    patches: [patch(Window.prototype, Window.prototype.trim, () => () => [])],
  },
  "drops-the-early": {
    rules: ["P8"],
    breaks: "messages for a future view or window are dropped and never retransmitted",
    check: "P8 no view ends without a fault",
    classic: "window too tight for slower replicas",
    ledger: { isCalm: true },
    patches: [
      patch(Postponed.prototype, Postponed.prototype.add, () => () => {}),
      patch(Retransmission.prototype, Retransmission.prototype["tellVotes"], () => () => {}),
    ],
  },
  "impatient-views": {
    rules: ["P2"],
    breaks: "view timeouts do not grow and are shorter than a view change",
    check: "liveness",
    classic: "view timeout never doubled",
    ledger: {},
    patches: [
      patchGetter(ViewChanger.prototype, "timeoutMs", () => {
        return function timeoutMs() {
          return this["core"].options.timing.requestTimeoutMs / 100;
        };
      }),
    ],
  },
  "one-liar-many-votes": {
    rules: ["P4"],
    breaks: "repeated view changes from one replica all count",
    check: QUORUM,
    classic: "view-change messages without bound",
    ledger: {},
    patches: [
      patch(ViewChanger.prototype, ViewChanger.prototype.receive, (original) => {
        return function receive(viewChange) {
          this["latestViewChanges"].set(UNUSED_REPLICA_ID + this["latestViewChanges"].size, viewChange);
          original.call(this, viewChange);
        };
      }),
    ],
  },
  "no-quotas": {
    rules: ["P8"],
    breaks: "a node may have unlimited pending requests",
    check: "memory is bounded",
    classic: "a flooding node starves the others",
    ledger: { adversary: "flooder" },
    patches: [
      patch(
        Pool.prototype,
        Pool.prototype["hasRoom"],
        () =>
          ({ last }, number) =>
            number > last,
      ),
    ],
  },
  "says-before-it-writes": {
    rules: ["D3"],
    breaks: "signed messages are sent before their records are durable",
    check: "D3 statements are durable before they are sent",
    ledger: { sendsBeforeFlush: true },
  },
  "frames-the-honest": {
    rules: ["P4"],
    breaks: "differing votes from two views count as evidence",
    check: "P4 evidence never accuses an honest replica",
    ledger: {},
    patches: [
      patch(Conflicts.prototype, Conflicts.prototype.observe, (original) => {
        return function observe(slot, vote) {
          return original.call(this, slot, { ...vote, view: 0 });
        };
      }),
    ],
  },
  "certified-by-itself": {
    rules: ["P7"],
    breaks: "a single signature certifies a result",
    check: "P7 a certified result has an honest signer",
    ledger: {},
    patches: [patch(Certificates.prototype, Certificates.prototype.isExecuted, () => () => true)],
  },
  "highest-timestamp-alone": {
    rules: ["P8"],
    breaks: "a request is refused once a later request of its client has executed",
    check: "P8 a reordered request is still executed",
    ledger: {},
    patches: [
      patch(ClientWindow.prototype, ClientWindow.prototype.isStale, () => {
        return function isStale(timestamp) {
          return timestamp < (this["executed"].at(-1)?.timestamp ?? 0);
        };
      }),
    ],
  },
  "executes-again": {
    rules: ["P8"],
    breaks: "a request that is ordered twice is executed twice",
    check: "P8 a request is executed once",
    ledger: {},
    patches: [patch(ClientWindow.prototype, ClientWindow.prototype.find, () => () => undefined)],
  },
  "signs-without-its-records": {
    rules: ["P5"],
    breaks: "a replica that lost its votes, as after a restore, signs with its old key",
    check: "P4 an honest replica never contradicts itself",
    ledger: { changes: true },
    patches: [
      patchGetter(Signer.prototype, "isSilent", () => {
        return function isSilent() {
          return this.key === undefined;
        };
      }),
    ],
  },
  "orders-past-its-change": {
    rules: ["P6"],
    breaks: "a validator set goes on executing batches after the one that replaces it",
    check: "P6 a set orders nothing after its change",
    ledger: { changes: true },
    patches: [patchGetter(Ledger.prototype, "isEnded", () => () => false)],
  },
  "trusts-any-change": {
    rules: ["P6"],
    breaks: "a verifier follows a change of validators without checking the operator's signature",
    check: "P6 validators cannot change themselves",
    ledger: { changes: true },
    patches: [patch(Verifier.prototype, Verifier.prototype["isSignedOrVouched"], () => () => true)],
  },
  "numbers-for-nothing": {
    rules: ["P9"],
    breaks: "an empty batch consumes a sequence number",
    check: "P9 entries have no gaps",
    ledger: {},
    patches: [
      patch(Ledger.prototype, Ledger.prototype.execute, (original) => {
        return function execute(body) {
          const before = this.sequence;
          const outcome = original.call(this, body);
          if (this.sequence === before) this["lastSequence"]++;
          return outcome;
        };
      }),
    ],
  },
};
