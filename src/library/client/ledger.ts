import type { Caller, RequestOptions } from "./caller.ts";
import { MufakatError } from "./errors.ts";
import type { FileContents } from "./file-contents.ts";
import type { RawJson } from "./json.ts";
import { type Certificate, checkCertificate, type Genesis, readGenesis } from "./ledger/certificate.ts";
import { demand } from "./ledger/encoding.ts";
import { Identities, type Identity } from "./ledger/identities.ts";
import {
  badProof,
  type Confirmation,
  confirmationOf,
  entryOf,
  jsonOf,
  type LedgerEntry,
  type Parse,
  type Receipt,
  receiptOf,
} from "./ledger/receipt.ts";
import type { Output } from "./operations.ts";
import { type OptionReaders, readIteratorOptions, readOptions, requestOptions } from "./options.ts";
import { keepAsGiven, readFlag, readNumber, readObject, readText } from "./values.ts";

export interface ReceiptOptions extends RequestOptions {
  /** The contents of genesis.json. The call then fails with `bad_proof` unless the receipt proves the wanted entry. */
  readonly genesis?: Genesis | FileContents | undefined;
}

export interface SubmitOptions extends ReceiptOptions {
  /** Your own identity for the request, so that another call or process can repeat it. */
  readonly identity?: Identity | undefined;
}

export interface UncertifiedOptions extends Omit<SubmitOptions, "genesis"> {
  /** False skips building the proof. You then trust the answering node, but can fetch the proof later with `entry`. */
  readonly certificate: boolean;
}

type AnySubmitOptions = SubmitOptions & { readonly certificate?: boolean | undefined };

export interface Ledger {
  /**
   * Appends a JSON object once, however often the client has to retry. If the outcome stays unknown, submit it again
   * with the error's `details.identity`.
   *
   * @example
   * ```ts
   * const receipt = await cluster.ledger.submit({ operation: "transfer", amount: 100 });
   * console.log(receipt.sequence);
   * ```
   */
  submit<T extends object>(operation: T | RawJson, options: UncertifiedOptions): Promise<Confirmation<T>>;
  submit<T extends object>(operation: T | RawJson, options?: SubmitOptions): Promise<Receipt<T>>;

  /**
   * Returns an entry's receipt. Fails with `unknown_entry` if the answering node has not executed the entry.
   *
   * @example
   * ```ts
   * const { sequence } = await cluster.ledger.submit({ amount: 100 });
   * console.log((await cluster.ledger.entry(sequence)).operation);
   * ```
   */
  entry<T = unknown>(sequence: number, options?: ReceiptOptions): Promise<Receipt<T>>;

  /**
   * Like `entry`, but proves the entry against the newest stable checkpoint if that covers it.
   *
   * @example
   * ```ts
   * const { sequence } = await cluster.ledger.submit({ amount: 100 });
   * console.log((await cluster.ledger.proof(sequence)).certificate.executed.chain_hash);
   * ```
   */
  proof<T = unknown>(sequence: number, options?: ReceiptOptions): Promise<Receipt<T>>;

  /**
   * Yields the entries in order, without proofs, from sequence `from` (default 1) to the end of the ledger.
   *
   * @example
   * ```ts
   * for await (const { sequence, operation } of cluster.ledger.entries()) console.log(sequence, operation);
   * ```
   */
  entries<T = unknown>(
    options?: RequestOptions & { readonly from?: number | undefined },
  ): AsyncIterableIterator<LedgerEntry<T>>;

  /**
   * Returns one node's view of the validators, as `GET /pbft/status` does.
   *
   * @example
   * ```ts
   * console.log((await cluster.ledger.status()).primary);
   * ```
   */
  status(options?: RequestOptions): Promise<Output<"ledger.status">>;
}

export interface LedgerMethods {
  readonly ledger: Ledger;
}

/** How many client names one submission tries if its timestamp conflicts with another process that uses the name. */
const MAX_NAMES = 8;
/** A genesis of `null` is refused. If it counted as absent, the receipt would silently go unverified. */
const receiptOptions: OptionReaders<ReceiptOptions> = { ...requestOptions, genesis: keepAsGiven };
const submitOptions: OptionReaders<AnySubmitOptions> = {
  ...receiptOptions,
  identity: readIdentity,
  certificate: readFlag,
};

export function ledgerMethods(caller: Caller): LedgerMethods {
  const identities = new Identities(caller.clock);
  const parse: Parse = (json) => caller.parse(json);
  let clusters = 1;
  caller.on("replaced", () => clusters++);
  const reader =
    (name: "ledger.entry" | "ledger.proof"): Ledger["entry"] =>
    async (givenSequence, given, next?: unknown) => {
      const sequence = readNumber(givenSequence, "The sequence");
      const options = readOptions(name, given, receiptOptions, next);
      const genesis = await genesisOf(options);
      const { certificate } = await caller.call(name, { sequence }, options);
      await verify(certificate, genesis, "definite", () => certificate.sequence === sequence);
      return receiptOf(certificate, parse);
    };
  async function* entries<T>(read: () => NonNullable<Parameters<Ledger["entries"]>[0]>) {
    const options = read();
    let { from } = options;
    let firstCluster: number | undefined;
    do {
      const page = await caller.call("ledger.entries", { from }, options);
      // Fail if the cluster was replaced, or the list would go on with the entries of another ledger.
      if (clusters !== (firstCluster ??= clusters)) {
        throw new MufakatError("wrong_cluster", "The cluster was replaced during ledger.entries.");
      }
      for (const listed of page.entries) yield entryOf<T>(listed, parse);
      from = page.entries.length === 0 ? undefined : page.next;
    } while (from !== undefined);
  }
  const ledger: Ledger = {
    // The cast is safe: only `certificate: false` gives no receipt, and that option selects the first overload.
    submit: (async (operation: object, given?: AnySubmitOptions, next?: unknown) => {
      const options = readOptions("ledger.submit", given, submitOptions, next);
      const json = caller.stringify(operation);
      const reply = await submit(caller, identities, json, options);
      return options.certificate === false ? confirmationOf(reply, parse(json)) : receiptOf(reply.certificate, parse);
    }) as Ledger["submit"],
    entry: reader("ledger.entry"),
    proof: reader("ledger.proof"),
    entries: (given) => entries(readIteratorOptions("ledger.entries", given, { ...requestOptions, from: readNumber })),
    status: async (options) => caller.call("ledger.status", {}, readOptions("ledger.status", options, requestOptions)),
  };
  return { ledger };
}

async function submit(
  caller: Caller,
  identities: Identities,
  operation: RawJson,
  options: AnySubmitOptions,
): Promise<Output<"ledger.submit">> {
  const { signal, timeoutMs: budgetMs = caller.timeoutMs } = options;
  const startMs = caller.clock.monotonicMs();
  const omitsCertificate = options.certificate === false;
  if (omitsCertificate && options.genesis !== undefined) {
    throw new MufakatError("bad_request", "genesis verifies the certificate, so it cannot go with certificate: false.");
  }
  const genesis = await genesisOf(options);
  for (let names = 1; ; names++) {
    const identity = options.identity ?? identities.next();
    const { client, timestamp } = identity;
    try {
      const input = { operation, client, timestamp, certificate: omitsCertificate ? false : undefined };
      const timeoutMs = names === 1 ? budgetMs : Math.max(1, startMs + budgetMs - caller.clock.monotonicMs());
      const reply = await caller.call("ledger.submit", input, { signal, timeoutMs, repeatable: true });
      const { certificate } = reply;
      const isWanted = (): boolean =>
        certificate.client === client &&
        certificate.timestamp === timestamp &&
        jsonOf(certificate.operation).text.trim() === operation.text.trim();
      await verify(certificate, genesis, "unknown", isWanted);
      return reply;
    } catch (thrown) {
      const error = thrown as MufakatError;
      const { code, message, details } = error;
      // An attempt may have taken effect, so a retry with a new identity would append the operation again.
      if (error.outcome === "unknown") {
        throw Object.assign(new MufakatError(code, message, error), { details: { ...details, identity } });
      }
      const isConflict = code === "stale_timestamp" || code === "timestamp_reused";
      if (!isConflict || identity === options.identity || names === MAX_NAMES) throw error;
      identities.abandon(client);
    }
  }
}

/**
 * Requires both `client` and `timestamp`. The node would accept a request that lacks them, but would then execute every
 * retry.
 */
function readIdentity(value: unknown, name: string): Identity {
  const { client, timestamp } = readOptions(name, readObject(value, name), {
    client: keepAsGiven,
    timestamp: keepAsGiven,
  });
  return { client: readText(client, `${name}.client`), timestamp: readNumber(timestamp, `${name}.timestamp`) };
}

async function genesisOf({ genesis }: ReceiptOptions): Promise<Genesis | undefined> {
  return genesis === undefined ? undefined : readGenesis(genesis);
}

/**
 * Verifies the certificate, and that it is for the wanted entry. Otherwise a faulty node could answer with another
 * entry's certificate.
 */
async function verify(
  certificate: Certificate,
  genesis: Genesis | undefined,
  outcome: MufakatError["outcome"],
  isWanted: () => boolean,
): Promise<void> {
  if (genesis === undefined) return;
  try {
    await checkCertificate(certificate, genesis);
    demand(isWanted(), "it proves another entry");
  } catch (cause) {
    throw badProof(cause, outcome);
  }
}
