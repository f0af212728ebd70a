import { ApiError, type ErrorBody } from "../../../../api/errors.ts";
import { type JsonText, jsonText, toJsonText } from "../../../../api/json-text.ts";
import {
  ledgerStatus,
  listBatches,
  listEntries,
  listEvidence,
  proveEntry,
  readEntry,
  simulateByzantine,
  submitEntry,
} from "../../../../api/ledger/operations.ts";
import type { OperationInput, OperationOutput } from "../../../../api/operation.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import type { Archive } from "../../../engine/ledger/archive.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { EntryProof } from "../../../../core/ledger/proof.ts";
import type { Client, ExecutedCertificate } from "../../../../core/pbft/types.ts";
import type { ControlGroup, MemberStatus } from "../../plumbing/groups/control-group.ts";
import { type DialMember, dialPlainly, httpRequest } from "../../plumbing/outgoing/http-request.ts";
import { entriesOf, rangesText } from "./entry-range.ts";
import { SubmitForwarder } from "./forward-submit.ts";
import type { LedgerService } from "./ledger-service.ts";
import type { PastLedger, PastLedgers } from "./past-ledgers.ts";
import { statusOf } from "./status.ts";
import { clientText, type LedgerTexts } from "./texts.ts";
import { changesText, type SubmitOrForward, validatorOperations } from "./validator-operations.ts";
import { callMember } from "../../plumbing/groups/member-requests.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import { asStep } from "../../plumbing/telemetry/tracing/trace.ts";

/** Legacy names of Byzantine behaviours. */
const ALIASES: Readonly<Record<string, string>> = { conflicting_prepare: "twoFacedVoter", invalid_signature: "forger" };
const HONEST = "none";
const PASS_ON_MS = 5_000;
type Misbehaved = OperationOutput<typeof simulateByzantine>;
/** A reply that lists batches ends once the client requests in them reach this many bytes. */
const MAX_LISTED_BYTES = 4 * 1024 * 1024;

export interface LedgerDependencies {
  readonly group: ControlGroup;
  /** Undefined if the ledger is disabled. */
  readonly ledger: LedgerService | undefined;
  readonly past?: PastLedgers | undefined;
  /** For each peer that is a validator, by replica id: whether it currently signs. */
  readonly validators?: ReadonlyMap<number, boolean>;
  readonly dial?: DialMember | undefined;
}

/** A ledger to read from: the current one, or an earlier one that it succeeds. */
interface Readable {
  readonly archive: Archive;
  readonly texts: LedgerTexts;
  /** The certificate that proves every entry of a past ledger. */
  readonly finalCertificate?: ExecutedCertificate | undefined;
}

export function ledgerOperations(register: Register, deps: LedgerDependencies): void {
  const { group, ledger, past, dial = dialPlainly } = deps;
  const served = (): LedgerService => {
    if (ledger === undefined) throw new ApiError("no_ledger");
    return ledger;
  };

  const submit = submitOrForward(deps, new SubmitForwarder(dial));
  validatorOperations(register, served, submit);
  register(submitEntry, (input, { requester }) =>
    submit(input, requester?.token, () => {
      const service = served();
      group.admit?.();
      return append(service, input);
    }),
  );

  register(readEntry, async ({ sequence }) => {
    const source = readable(served(), past?.of(sequence));
    const proof = prove(served(), source, sequence);
    return { ...certifiedEntry(source, proof), operation: toJsonOrHex(proof.request.operation) };
  });

  register(proveEntry, async ({ sequence }) => {
    const service = served();
    const source = readable(service, past?.of(sequence));
    const checkpoint = source.finalCertificate ?? service.host.replica.checkpoint;
    const proof = prove(service, source, sequence, checkpoint);
    const isCovered = checkpoint !== undefined && proof.executed.batch === checkpoint.batch;
    const certificate = source.texts.certificate(proof);
    return { sequence, checkpoint: isCovered ? checkpoint.batch : null, certificate };
  });

  register(listEntries, async ({ from, limit }) =>
    entriesFrom(readable(served(), past?.of(from)), served().host.sequence, from, limit),
  );
  register(listBatches, async ({ from, limit, ledger: id }) =>
    batchesFrom(readable(served(), findPastLedger(deps, id)), from, limit),
  );
  register(ledgerStatus, async () => statusOf(served()));

  register(listEvidence, async () => {
    const { host, texts } = served();
    const { clusterId, validatorSet } = host.settings.realm;
    const evidence = [...host.replica.evidence.values()].map((each) => texts.evidence(each, validatorSet));
    const isOfFirstSet = evidence.every((each) => each.validator_set === undefined);
    return { cluster_id: clusterId, evidence, ...(!isOfFirstSet && changesText(served())) };
  });

  register(simulateByzantine, async ({ behavior_type: wanted, node_id: liar }, { requester }) => {
    const { host, adversaries } = served();
    if (adversaries === undefined) throw new ApiError("chaos_disabled");
    if (liar !== undefined && liar !== host.settings.node) {
      return forwardMisbehavior(group, dial, liar, wanted, requester?.token);
    }
    const name = ALIASES[wanted] ?? wanted;
    const make = Object.hasOwn(adversaries, name) ? adversaries[name] : undefined;
    if (make === undefined && wanted !== HONEST) {
      const known = [HONEST, ...Object.keys(adversaries), ...Object.keys(ALIASES)].join(", ");
      throw new ApiError("bad_request", { message: `behavior_type: must be one of ${known}` });
    }
    host.misbehave(make);
    return {
      status: make === undefined ? ("honest" as const) : ("simulated" as const),
      node_id: host.settings.node,
      behavior_type: wanted,
    };
  });
}

function submitOrForward(deps: LedgerDependencies, forwarder: SubmitForwarder): SubmitOrForward {
  return async (input, token, own) => {
    await deps.ledger?.started();
    let other = otherValidator(deps);
    try {
      if (other === undefined) return await own();
    } catch (error) {
      // A change of validators retired this node's key while the request waited. The request had no effect, so it is
      // safe to forward.
      other = error instanceof ApiError && error.code === "cannot_sign" ? otherValidator(deps) : undefined;
      if (other === undefined) throw error;
    }
    return forwarder.submit(other, input, token);
  };
}

async function append(service: LedgerService, input: OperationInput<typeof submitEntry>) {
  const { operation, client, timestamp, public_key: key, signature } = input;
  const bytes = operation.bytes.slice();
  if (!isObject(bytes)) throw new ApiError("bad_request", { message: "The body is not a JSON object." });
  if (bytes.length > limits.maxLedgerOperationBytes) {
    throw new ApiError("too_large", { details: { max_bytes: limits.maxLedgerOperationBytes } });
  }
  const proof = await asStep(
    "pbft.commit",
    service.submit({ operation: bytes, client: clientOf(client, key, signature), timestamp }),
  );
  return {
    status: "executed" as const,
    ...(input.certificate === false ? entryResult(proof) : certifiedEntry(service, proof)),
  };
}

/**
 * Picks a validator to take a submit in place of this node. A node without keys falls back to a validator that does not
 * sign, whose error then tells the client why. Only nodes that have announced themselves as validators are picked, so a
 * request cannot be forwarded in a loop.
 */
function otherValidator({ group, ledger, validators }: LedgerDependencies): MemberStatus | undefined {
  if (ledger !== undefined && (ledger.host.signs || ledger.isClosed)) return undefined;
  const usable = group.status().members.filter(({ replica, connected, address }) => {
    const isConvicted = ledger?.host.replica.evidence.has(ledger.host.peers.validatorOf(replica) ?? -1) === true;
    return connected && address !== undefined && validators?.has(replica) === true && !isConvicted;
  });
  const signing = usable.filter(({ replica }) => validators?.get(replica) === true);
  return signing[Math.floor(Math.random() * signing.length)] ?? (ledger === undefined ? usable[0] : undefined);
}

/** Forwards the request to the node that should misbehave, since only that node has its signing key. */
async function forwardMisbehavior(
  group: ControlGroup,
  dial: DialMember,
  nodeId: string,
  behavior: string,
  token: string | undefined,
): Promise<Misbehaved> {
  const { members } = group.status();
  const address = members.find((member) => member.nodeId === nodeId)?.address;
  if (address === undefined) {
    throw new ApiError("unknown_node", { details: { nodes: members.map((member) => member.nodeId) } });
  }
  const path = `/pbft/simulate-byzantine?behavior_type=${encodeURIComponent(behavior)}`;
  const post = (url: string, ca: string | undefined) =>
    httpRequest("POST", url + path, { timeoutMs: PASS_ON_MS, token, ca });
  const { status, body } = await callMember(dial, { nodeId, url: `http://${address}` }, post).catch(
    (error: unknown) => {
      throw new ApiError("outcome_unknown", { message: messageOf(error) });
    },
  );
  if (status === 200) return body as Misbehaved;
  const { code, ...rest } = (body as ErrorBody).error;
  throw new ApiError(code, rest);
}

const SPACES: ReadonlySet<number | undefined> = new Set([0x20, 0x09, 0x0a, 0x0d]);

/** @param json known to be JSON */
function isObject(json: Uint8Array): boolean {
  let at = 0;
  while (SPACES.has(json[at])) at++;
  return json[at] === 0x7b;
}

function clientOf(
  name: string | undefined,
  key: string | undefined,
  signature: string | undefined,
): Client | undefined {
  if (key !== undefined && signature !== undefined) {
    return { type: "signed", publicKey: Uint8Array.fromHex(key), signature: Uint8Array.fromHex(signature) };
  }
  return name === undefined ? undefined : { type: "vouched", name };
}

function readable({ host, texts }: LedgerService, past: PastLedger | undefined): Readable {
  if (past === undefined) return { archive: host.archive, texts };
  if (past.archive !== undefined)
    return { archive: past.archive, texts: past.texts, finalCertificate: past.archive.newest };
  const range = entriesOf(past);
  if (past.isLost) {
    const message = `The ledger has lost ${rangesText([range])}: no validator has them. An earlier backup or export may.`;
    throw new ApiError("unknown_entry", { message, details: { last: host.sequence, lost_to: range.to } });
  }
  const message =
    `This node has not received ${rangesText([range])} from the others yet: use another node, or start every ` +
    "validator with its keys. If one is gone for good, remove it from the cluster.";
  throw new ApiError("not_ready", { message });
}

/** @returns undefined for the present ledger */
function findPastLedger({ ledger, past }: LedgerDependencies, clusterId: string | undefined): PastLedger | undefined {
  if (clusterId === undefined || clusterId === ledger?.host.settings.realm.clusterId) return undefined;
  const found = past?.all.find(({ genesis }) => genesis.clusterId === clusterId);
  if (found !== undefined) return found;
  throw new ApiError("no_ledger", { message: "This node has no ledger of that genesis." });
}

function certifiedEntry({ texts }: Pick<Readable, "texts">, proof: EntryProof) {
  return { ...entryResult(proof), certificate: texts.certificate(proof) };
}

function entryResult({ sequence, result, commit: { view, digest } }: EntryProof) {
  return { sequence, view, digest, result: toJsonOrHex(result) };
}

/** @param by the certificate to prove the entry with, if it covers the entry */
function prove(
  { host }: LedgerService,
  { archive, finalCertificate }: Readable,
  sequence: number,
  by = finalCertificate,
): EntryProof {
  const proof = archive.prove(sequence, by, finalCertificate !== undefined);
  if (proof !== undefined) return proof;
  throw new ApiError("unknown_entry", { details: { last: host.sequence } });
}

/** Lists one page of entries. A page never spans two ledgers. */
function entriesFrom({ archive, texts }: Readable, last: number, from: number, limit: number) {
  const entries = [];
  let next = from;
  for (let batch = archive.batchOf(from); batch !== undefined; batch = archive.batchOf(next)) {
    const kept = archive.find(batch);
    if (kept === undefined || entries.length >= limit) break;
    const { body, results, firstSequence } = kept;
    for (const { sequence, bundle: place, request: at, result } of results.slice(next - firstSequence)) {
      const bundle = body.bundles[place];
      const request = bundle?.requests[at];
      if (bundle === undefined || request === undefined || entries.length >= limit) break;
      const about = { sequence, batch, node: texts.nameOf(bundle.replica, batch), time_ms: body.header.timeMs };
      entries.push({
        ...about,
        ...clientText(request),
        operation: toJsonOrHex(request.operation),
        result: toJsonOrHex(result),
      });
      next = sequence + 1;
    }
  }
  return { entries, last, ...(next <= last && { next }) };
}

function batchesFrom({ archive, texts }: Readable, from: number, limit: number) {
  const last = archive.lastCertified;
  const batches = [];
  let next = from;
  for (let bytes = 0; next <= last && batches.length < limit && bytes < MAX_LISTED_BYTES; next++) {
    const kept = archive.find(next);
    if (kept === undefined) break;
    bytes += kept.body.bundles.reduce((sum, { size }) => sum + size, 0);
    batches.push(texts.batch(kept));
  }
  return { batches, last, ...(next <= last && { next }) };
}

/** Validators may have committed arbitrary bytes. Bytes that are not JSON are shown as a hex string. */
function toJsonOrHex(bytes: Uint8Array): JsonText {
  return jsonText(bytes) ?? toJsonText(bytes.toHex());
}
