import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { integer, Switch, text } from "../names.ts";
import { operation } from "../operation.ts";
import {
  BatchText,
  Certificate,
  ChangesText,
  clientFields,
  EvidenceText,
  PublicKeyText,
  SignatureText,
  Sha256Text,
} from "./certificate.ts";

const Sequence = integer(1, Number.MAX_SAFE_INTEGER);
const Count = z.int().min(0);
/** The prefix of every ledger entry that changes the validators. Such an entry has one canonical encoding (rule P6). */
const CHANGE_START = new TextEncoder().encode('{"replaces_validator_set":');
/** An entry's result with the certificate that proves it. */
const certified = {
  sequence: z.int(),
  view: z.int(),
  /** The digest of the entry's batch. */
  digest: z.string(),
  result: AnyJson,
  certificate: Certificate,
};

/** `no_quorum`, `cannot_sign` and `disk_full` mean that the request had no effect. */
const changeErrors = [
  ...["no_ledger", "no_quorum", "cannot_sign", "disk_full", "outcome_unknown"],
  ...["stale_timestamp", "timestamp_reused", "bad_signature"],
] as const;
const readErrors = ["no_ledger", "unknown_entry"] as const;

export const submitEntry = operation({
  name: "ledger.submit",
  summary: "Append any JSON object to the ledger.",
  input: () =>
    z
      .strictObject({
        operation: AnyJson,
        /** `client` and `timestamp` identify a request across all nodes, which makes retries safe. */
        client: text(limits.maxLedgerClientBytes).optional(),
        /** Increases with each request of the client. */
        timestamp: Sequence.optional(),
        /** For a client that signs its own requests, so that no node can impersonate it. */
        public_key: PublicKeyText.optional(),
        signature: SignatureText.optional(),
        /** False leaves out the certificate, which is most of a reply. `ledger.entry` returns it later. */
        certificate: Switch.optional(),
      })
      .refine(
        ({ client, public_key: key, timestamp }) => (timestamp === undefined) === ((client ?? key) === undefined),
        {
          error: "is required with `client` or `public_key`, and not allowed without one of them",
          path: ["timestamp"],
        },
      )
      .refine(({ public_key: key, signature }) => (key === undefined) === (signature === undefined), {
        error: "is required with `public_key`, and not allowed without it",
        path: ["signature"],
      })
      .refine(({ client, public_key: key }) => client === undefined || key === undefined, {
        error: "cannot be combined with `public_key`",
        path: ["client"],
      }),
  output: () => z.strictObject({ status: z.literal("executed"), ...certified, certificate: Certificate.optional() }),
  errors: changeErrors,
  access: {
    role: "writer",
    scope: "ledger",
    raised: {
      role: "operator",
      what: "A signed change of validators",
      when: ({ public_key: key, operation: { bytes } }) =>
        key !== undefined && CHANGE_START.every((byte, i) => byte === bytes[i]),
    },
  },
  retry: { insteadOfKey: "`client` and `timestamp`" },
  audit: ["public_key", "sequence", "status"],
  stores: true,
  payload: { whole: "operation" },
  returnsPayload: true,
});

export const readEntry = operation({
  name: "ledger.entry",
  summary: "Get a ledger entry with its certificate.",
  input: () => z.strictObject({ sequence: Sequence }),
  output: () => z.strictObject({ ...certified, operation: AnyJson }),
  errors: readErrors,
  access: { role: "reader", scope: "ledger" },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const listEntries = operation({
  name: "ledger.entries",
  summary: "List ledger entries in order.",
  input: () => z.strictObject({ from: Sequence.default(1), limit: integer(1, limits.maxListedEntries).default(100) }),
  output: () =>
    z.strictObject({
      entries: z
        .array(
          z.strictObject({
            sequence: z.int(),
            batch: z.int(),
            node: z.string(),
            time_ms: z.int(),
            ...clientFields,
            operation: AnyJson,
            result: AnyJson,
          }),
        )
        .readonly(),
      /** The sequence number of the ledger's last entry. */
      last: Count,
      /** The `from` of the next page. Absent at the end of the ledger. */
      next: z.int().optional(),
    }),
  errors: readErrors,
  access: { role: "reader", scope: "ledger" },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const listBatches = operation({
  name: "ledger.batches",
  summary: "List complete batches with their proofs, for verifying the whole ledger.",
  input: () =>
    z.strictObject({
      from: Sequence.default(1),
      limit: integer(1, limits.maxListedBatches).default(16),
      /** To read the batches of an earlier ledger, the `cluster_id` of that ledger's genesis file. */
      ledger: Sha256Text.optional(),
    }),
  output: () => z.strictObject({ batches: z.array(BatchText).readonly(), last: Count, next: z.int().optional() }),
  errors: readErrors,
  access: { role: "reader", scope: "ledger" },
  retry: "read",
  audit: false,
});

export const proveEntry = operation({
  name: "ledger.proof",
  summary: "Prove an entry against the newest stable checkpoint, which covers all earlier entries.",
  input: () => z.strictObject({ sequence: Sequence }),
  output: () =>
    z.strictObject({
      sequence: z.int(),
      /** Null if no stable checkpoint covers the entry yet. The signed outcome of a later batch then proves it. */
      checkpoint: z.int().nullable(),
      certificate: Certificate,
    }),
  errors: readErrors,
  access: { role: "reader", scope: "ledger" },
  retry: "read",
  audit: false,
});

export const ledgerStatus = operation({
  name: "ledger.status",
  summary: "Get this node's view of the ledger and its validators.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      node_id: z.string(),
      view: z.int(),
      /** The last entry executed on this node. */
      sequence: Count,
      primary: z.string(),
      is_primary: z.boolean(),
      /** The number of Byzantine validators tolerated, and the quorum size (rule P1). */
      f: Count,
      quorum_size: z.int(),
      last_executed: Count,
      executed_count: Count,
      /** Validators proven faulty (see `/pbft/evidence`). Their messages are ignored. */
      byzantine_nodes: z.array(z.string()).readonly(),
      /** Counts of suspicious but unprovable behaviour per node, since this node started. */
      suspicious_nodes: z.record(z.string(), z.int()),
      suspicions: z.record(z.string(), z.record(z.string(), z.int())),
      validators: z.array(z.string()).readonly(),
      /** The number of reachable validators that sign, including this node. */
      reachable: z.int(),
      /** How many of the validators that still sign may be down at once, including any that are down now. */
      tolerated_silent: Count,
      /** A view change is in progress. */
      changing_view: z.boolean(),
      batch: Count,
      /** The batch of the last stable checkpoint. */
      checkpoint: Count,
      /** False if the node has lost ledger records, or a restore has closed the ledger (rule P5). `notices` says why. */
      signs: z.boolean(),
      cluster_id: z.string(),
      notices: z.array(z.string()).readonly(),
    }),
  errors: ["no_ledger"],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

const ValidatorList = z
  .array(z.strictObject({ node: text(limits.maxNameBytes), public_key: PublicKeyText }))
  .min(1)
  .max(limits.maxValidators)
  .readonly();

export const listValidators = operation({
  name: "ledger.validators",
  summary: "Get the present validators, with the proofs of the changes since the genesis.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      cluster_id: z.string(),
      /** The number of the validator set. The validators of the genesis file are set 1. */
      validator_set: z.int(),
      validators: ValidatorList,
      changes: ChangesText.optional(),
    }),
  errors: ["no_ledger"],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const changeValidators = operation({
  name: "ledger.changeValidators",
  summary: "Replace the validators by a set that the operator's key has signed.",
  input: () =>
    z.strictObject({
      /** The number of the current set, so that the change takes effect only once. */
      replaces_validator_set: Sequence,
      /** The whole next set. */
      validators: ValidatorList,
      timestamp: Sequence,
      /**
       * The operator's signature over `replaces_validator_set` and `validators`, made in the same way as a client's
       * signature of an entry.
       */
      signature: SignatureText,
    }),
  output: () => z.strictObject({ status: z.literal("changed"), validator_set: z.int(), sequence: z.int() }),
  errors: ["no_ledger", "no_quorum", "cannot_sign", "disk_full", "outcome_unknown", "bad_signature", "feature_level"],
  access: { role: "admin", scope: "all" },
  retry: "unsafe",
  audit: ["replaces_validator_set", "validator_set", "sequence", "status"],
});

export const listEvidence = operation({
  name: "ledger.evidence",
  summary: "List independently verifiable evidence against faulty validators.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      cluster_id: z.string(),
      evidence: z.array(EvidenceText).readonly(),
      /**
       * The ledger entries that changed the validators. With these and the genesis file, a verifier can derive the
       * validator sets that the evidence names.
       */
      changes: ChangesText.optional(),
    }),
  errors: ["no_ledger"],
  access: { role: "reader", scope: "ledger" },
  retry: "read",
  audit: false,
});

export const simulateByzantine = operation({
  name: "ledger.misbehave",
  summary: "Make a node misbehave in the ledger protocol, to see how the other nodes react.",
  input: () =>
    z.strictObject({
      behavior_type: text(64).default("conflicting_prepare"),
      /** The node that misbehaves. Defaults to the node that receives the request. */
      node_id: text(limits.maxNameBytes).optional(),
    }),
  output: () =>
    z.strictObject({ status: z.enum(["simulated", "honest"]), node_id: z.string(), behavior_type: z.string() }),
  errors: ["no_ledger", "chaos_disabled", "unknown_node", "outcome_unknown"],
  access: { role: "admin", scope: "all" },
  retry: "unsafe",
  audit: ["behavior_type", "node_id", "status"],
});
