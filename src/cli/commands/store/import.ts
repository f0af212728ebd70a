import { shownName } from "../../../api/names.ts";
import { STANDARD_STREAM } from "../../../api/text/read-file.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import { RawJson } from "../../../library/client/json.ts";
import { CliError } from "../../support/cli-error.ts";
import { isApiCode, once } from "../../support/cluster/cluster-client.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { switchFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";
import { readChunks } from "../../support/streams/input.ts";
import { plain, progressBar } from "../../support/streams/output.ts";
import { badLine, readEntries } from "./export-file.ts";
import { prefixFlag, storeParameter } from "./names.ts";
import { Spool, type SpooledEntry } from "./spool.ts";
import { interruptibly } from "./transfer.ts";

/** The requests that are under way at once. */
const OUTSTANDING = 4;
/** More than an operation takes in a request besides its key and value. */
const OPERATION_BYTES = 100;
/** How often a batch is sent while other clients create and delete its keys. */
const ATTEMPTS = 5;

const importFlags = {
  prefix: prefixFlag,
  overwrite: switchFlag("Replace the value and the TTL of keys that exist"),
  skipExisting: switchFlag("Leave keys that exist as they are"),
  dryRun: switchFlag("Check the input and the existing keys, and change nothing"),
};

type ImportContext = ClientContext<FlagValues<typeof importFlags>>;

export const importCommand = clientCommand({
  brief: "Write the keys of a file into a store",
  details: [
    'Reads the output of `store export`, or any lines like {"key":"a","value":1,"ttl":60}. Values are stored byte ' +
      "for byte. A TTL is optional, in seconds, and starts with the import. The store's other keys stay.",
    "It checks the whole input before it writes, and refuses it if a key exists with another value. The writes are " +
      "no single transaction. After an interruption, run it again: it passes over keys that have their value already. " +
      "A large input needs room for a temporary copy in TMPDIR.",
  ],
  json: "{store, imported, unchanged, skipped, dry_run}",
  exitCodes:
    "0 imported, 1 a key exists, refused or interrupted, 65 invalid or incomplete input, 69 cluster unavailable, 78 the file cannot be read",
  args: [storeParameter, { brief: "File to read (default: standard input)", placeholder: "FILE", optional: true }],
  flags: importFlags,
  async run(context, store, file = STANDARD_STREAM) {
    const { overwrite, skipExisting, dryRun } = context.flags;
    if (overwrite && skipExisting) throw new CliError("usage", "--overwrite and --skip-existing exclude each other.");
    validName("store", store);
    const { imported, unchanged, skipped } = await Spool.with((spool) => new Import(context, store, spool).run(file));
    const notes = [
      unchanged > 0 ? `; ${unchanged} had their value already` : "",
      skipped > 0 ? `; skipped ${skipped} that have another value` : "",
    ];
    context.print(
      { store, imported, unchanged, skipped, dry_run: dryRun },
      plain`${dryRun ? "would import" : "imported"} ${imported} keys into ${store}${notes.join("")}\n`,
    );
  },
});

/** Reads the input into the spool, removes the keys that the store has, and writes the rest. */
class Import {
  private readonly counts = { imported: 0, unchanged: 0, skipped: 0 };
  private hasWritten = false;

  constructor(
    private readonly context: ImportContext,
    private readonly store: string,
    private readonly spool: Spool,
  ) {}

  /** @throws {CliError} that says how far the import got */
  async run(file: string): Promise<Readonly<typeof this.counts>> {
    const { context, store, spool } = this;
    try {
      await this.load(file);
      // An unavailable cluster fails this first request quickly.
      const { keys } = await context.call("stores.stats", { store });
      await interruptibly(context, async (options) => {
        if (keys > 0 && !context.flags.overwrite)
          await this.eachBatch("comparing", (batch) => this.dropExisting(batch, options));
        if (context.flags.dryRun) this.counts.imported = spool.size;
        else await this.eachBatch("importing", (batch) => this.write(batch, options));
      });
      return this.counts;
    } catch (error) {
      throw error instanceof CliError ? this.withProgress(error) : error;
    }
  }

  private load(file: string): Promise<void> {
    const { context, spool } = this;
    return readEntries(readChunks(context, file), context.signals, (entry) => {
      if (!entry.key.startsWith(context.flags.prefix ?? "")) return;
      const first = spool.lineOf(entry.key);
      if (first !== undefined) throw badLine(entry.line, `repeats the key ${shownName(entry.key)} of line ${first}.`);
      spool.set(entry);
    });
  }

  /** After a failure it waits for the other requests, so that the counts are final. */
  private async eachBatch(step: string, handle: (batch: SpooledEntry[]) => Promise<unknown>): Promise<void> {
    const bar = progressBar(this.context.process.stderr, "entries");
    const total = this.spool.size;
    let done = 0;
    const batches = this.spool.pages(limits.maxTransactionBytes, requestBytes);
    const work = async (): Promise<void> => {
      // An error closes the shared generator, which ends the other loops too.
      for (const batch of batches) {
        await handle(batch);
        bar.update(step, (done += batch.length), total);
      }
    };
    const results = await Promise.allSettled(Array.from({ length: OUTSTANDING }, work));
    bar.end();
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  /**
   * Removes the keys that the store has from the spool.
   *
   * @returns the other entries
   * @throws {CliError} if a key has another value, without `--skip-existing`
   */
  private async dropExisting(entries: readonly SpooledEntry[], options: CallOptions): Promise<SpooledEntry[]> {
    const found = await this.read(
      entries.map(({ key }) => key),
      options,
    );
    const missing: SpooledEntry[] = [];
    for (const [at, entry] of entries.entries()) {
      const text = found[at];
      if (text === undefined) {
        missing.push(entry);
        continue;
      }
      if (text !== entry.text && !this.context.flags.skipExisting) throw conflict(entry);
      this.counts[text === entry.text ? "unchanged" : "skipped"] += 1;
      this.spool.delete(entry.key);
    }
    return missing;
  }

  /** The keys' values. If they are too large for one reply, it reads each half of the keys by itself. */
  private async read(keys: readonly string[], options: CallOptions): Promise<(string | undefined)[]> {
    try {
      const { entries } = await this.context.call("stores.read", { store: this.store, keys }, options);
      return entries.map(({ value }) => value?.text);
    } catch (error) {
      const details = error instanceof CliError ? (error.details as { limit?: string } | undefined) : undefined;
      if (details?.limit !== "maxStoreReadBytes" || keys.length === 1) throw error;
      const half = keys.length >> 1;
      return [...(await this.read(keys.slice(0, half), options)), ...(await this.read(keys.slice(half), options))];
    }
  }

  /** Without `--overwrite` each write is conditional, because another client may have created its key meanwhile. */
  private async write(batch: readonly SpooledEntry[], options: CallOptions, attempt = 1): Promise<void> {
    const { context, store } = this;
    const size = limits.maxTransactionOperations;
    const groups = Array.from({ length: Math.ceil(batch.length / size) }, (_, at) =>
      batch.slice(at * size, (at + 1) * size),
    );
    const transactions = groups.map((group) => ({
      operations: group.map(({ key, text, expiryMs }) => ({
        op: "set" as const,
        key,
        value: new RawJson(text),
        ttl: expiryMs === null ? undefined : expiryMs / 1000,
        if_version: context.flags.overwrite ? undefined : "none",
      })),
    }));
    this.hasWritten = true;
    const { results } = await context.call("stores.batch", { store, transactions }, { ...options, ...once() });
    const errors = results.flatMap((result) => ("error" in result ? [result.error] : []));
    const failed = groups.filter((_, at) => "error" in (results[at] ?? {})).flat();
    this.counts.imported += batch.length - failed.length;
    const refusal = errors.find(({ code }) => code !== "version_mismatch" || attempt === ATTEMPTS);
    if (refusal !== undefined) {
      throw new CliError(isApiCode(refusal.code) ? refusal.code : "refused", refusal.message, {
        details: refusal.details,
      });
    }
    const missing = failed.length === 0 ? [] : await this.dropExisting(failed, options);
    if (missing.length > 0) await this.write(missing, options, attempt + 1);
  }

  private withProgress({ code, message, details, exitCode }: CliError): CliError {
    const { imported } = this.counts;
    const state = this.hasWritten
      ? `The import has stopped after ${imported} confirmed keys, and is safe to repeat.`
      : "Nothing was changed.";
    return new CliError(code, `${message} ${state}`, {
      details: { ...(details as object | undefined), imported },
      exitCode,
    });
  }
}

function requestBytes({ key, text }: SpooledEntry): number {
  return Buffer.byteLength(JSON.stringify(key)) + Buffer.byteLength(text) + OPERATION_BYTES;
}

function conflict({ key, line }: SpooledEntry): CliError {
  const message = `the key ${shownName(key)} of line ${line} exists with another value: add --overwrite or --skip-existing.`;
  return new CliError("version_mismatch", message, { details: { key, line } });
}
