import * as fc from "fast-check";
import { makeBatch, makeBundle } from "../../../src/core/pbft/content.ts";
import type { LedgerRecord } from "../../../src/core/pbft/records.ts";
import type {
  Batch,
  Bundle,
  CommitCertificate,
  ExecutedCertificate,
  Message,
  NewView,
  PreparedCertificate,
  PbftRequest,
  Signature,
  SignedVote,
  ViewChange,
} from "../../../src/core/pbft/types.ts";
import { simSha256 } from "../../../src/sim/ledger/sim-keys.ts";

/* Generators for every kind of PBFT message and ledger record. */

const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });
const signature = bytes(64);
const digest = bytes(32).map((each) => each.toHex());
const replica = fc.nat(9);
const number = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }));
const view = fc.oneof(fc.nat(5), fc.maxSafeNat());
const signatures: fc.Arbitrary<Signature[]> = fc.array(fc.record({ replica, signature }), { maxLength: 10 });
const few = { maxLength: 3 };

const request: fc.Arbitrary<PbftRequest> = fc.record({
  client: fc.oneof(
    fc.record({ type: fc.constant("vouched" as const), name: fc.string({ maxLength: 60, unit: "binary" }) }),
    fc.record({ type: fc.constant("signed" as const), publicKey: bytes(32), signature }),
  ),
  timestamp: number,
  operation: fc.uint8Array({ maxLength: 200 }),
});
const bundle: fc.Arbitrary<Bundle> = fc
  .record({ replica, number, requests: fc.array(request, { minLength: 1, maxLength: 4 }), signature })
  .map((content) => makeBundle(simSha256, content));
const batch: fc.Arbitrary<Batch> = fc
  .tuple(fc.maxSafeNat(), fc.array(bundle, few))
  .map(([timeMs, bundles]) => makeBatch(simSha256, timeMs, bundles));
const outcome = fc.record({ digest, resultRoot: digest, chainHash: digest });
const committed: fc.Arbitrary<CommitCertificate> = fc.record({ view, batch: number, digest, commits: signatures });
const executed: fc.Arbitrary<ExecutedCertificate> = fc.record({ batch: number, outcome, executed: signatures });
const prepared: fc.Arbitrary<PreparedCertificate> = fc.record({
  view,
  batch: number,
  digest,
  prePrepare: signature,
  prepares: signatures,
});
const voteOf = <Type extends string>(type: Type) =>
  fc.record({ type: fc.constant(type), view, batch: number, digest, replica, signature });
const vote: fc.Arbitrary<SignedVote> = fc.oneof(voteOf("prePrepare"), voteOf("prepare"), voteOf("commit"));
const viewChange: fc.Arbitrary<ViewChange> = fc.record({
  type: fc.constant("viewChange" as const),
  replica,
  view: number,
  signature,
  stable: fc.option(executed, { nil: undefined }),
  prepared: fc.array(prepared, few),
});
const newView: fc.Arbitrary<NewView> = fc.record({
  type: fc.constant("newView" as const),
  view: number,
  signature,
  viewChanges: fc.array(viewChange, few),
  chosen: fc.array(fc.record({ batch: number, digest, signature }), few),
});
const evidence = fc.record({ first: vote, second: vote });
const of = <Type extends string>(type: Type) => ({ type: fc.constant(type) });

export const anyMessage: fc.Arbitrary<Message> = fc.oneof(
  fc.record({ ...of("bundle"), bundle }),
  fc
    .record({ ...of("prePrepare"), view, batch: number, body: batch, signature })
    .map(({ body: { header, digest: right }, ...rest }) => ({ ...rest, header, digest: right })),
  voteOf("prepare"),
  voteOf("commit"),
  fc.record({ ...of("executed"), batch: number, outcome, replica, signature }),
  viewChange,
  newView,
  fc.record({
    ...of("status"),
    view,
    changing: fc.boolean(),
    stable: fc.maxSafeNat(),
    executed: fc.maxSafeNat(),
    certified: fc.maxSafeNat(),
  }),
  fc.record({ ...of("fetch"), batch: number, digest }),
  fc.record({ ...of("body"), batch: number, body: batch }),
  fc.record({ ...of("catchUp"), from: number }),
  fc.record({ ...of("decided"), batches: fc.array(fc.record({ certificate: committed, body: batch }), few) }),
  fc.record({ ...of("stable"), certificate: executed }),
  fc.record({ ...of("witness"), votes: fc.array(vote, { maxLength: 2 }) }),
  fc.record({ ...of("evidence"), evidence }),
);

export const anyLedgerRecord: fc.Arbitrary<LedgerRecord> = fc.oneof(
  fc.record(of("renewal")),
  fc.record(of("silenced")),
  fc.record({ ...of("bundle"), bundle }),
  fc.record({ ...of("viewChange"), viewChange }),
  fc.record({ ...of("entered"), newView }),
  fc.record({ ...of("accepted"), view, batch: number, digest, signature }),
  fc.record({ ...of("body"), batch: number, body: batch }),
  fc.record({ ...of("prepared"), certificate: prepared }),
  fc.record({ ...of("decided"), certificate: committed }),
  fc.record({ ...of("stable"), certificate: executed }),
  fc.record({ ...of("evidence"), evidence }),
);
