import { setImmediate } from "node:timers/promises";
import { shownName } from "../../../api/names.ts";
import { STANDARD_STREAM } from "../../../api/text/read-file.ts";
import type { CallOptions } from "../../../library/client/caller.ts";
import { listAndReplay, type WireChange } from "../../../library/client/store/snapshot.ts";
import { refuseFile, writeWholeFile } from "../../../node/offline/partial-file.ts";
import { CliError } from "../../support/cli-error.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { switchFlag } from "../../support/definition/flags.ts";
import { validName } from "../../support/definition/names.ts";
import { openOutputStream, type OutputStream } from "../../support/streams/output-stream.ts";
import { plain, progressBar, withoutControls } from "../../support/streams/output.ts";
import { endLine, headLine, keyLine } from "./export-file.ts";
import { prefixFlag, requireStore, storeParameter } from "./names.ts";
import { Spool } from "./spool.ts";
import { interruptibly } from "./transfer.ts";

/** How often the listing may start, if changes are missing. */
const ATTEMPTS = 3;
const CHUNK_BYTES = 1024 * 1024;

const exportFlags = {
  prefix: prefixFlag,
  force: switchFlag("Overwrite an existing file"),
  allowEmpty: switchFlag("Export the store even if it is empty or does not exist"),
};

type ExportContext = ClientContext<FlagValues<typeof exportFlags>>;
type Write = (text: string) => void | Promise<void>;

interface Exported {
  readonly keys: number;
  readonly position: string;
}

export const exportCommand = clientCommand({
  brief: "Save a consistent copy of a store's keys",
  details: [
    "Writes the keys as they were at one moment, even while the store is being written. Each line is a JSON object " +
      "with a key, its exact value and its remaining TTL. Versions, dedupe ids and waiting effects are left out.",
    "The first and the last line mark the export as whole, so `store import` refuses one that was cut short. FILE " +
      "appears only once it is complete. A large store needs room for a temporary copy in TMPDIR.",
  ],
  json: "{store, file, keys, position}, only with FILE",
  exitCodes:
    "0 exported, 1 no such store, refused, interrupted or the pipe was closed, 69 cluster unavailable, 78 the file exists or cannot be written",
  args: [storeParameter, { brief: "File to write (default: standard output)", placeholder: "FILE", optional: true }],
  flags: exportFlags,
  async run(context, store, file = STANDARD_STREAM) {
    if (context.flags.allowEmpty) validName("store", store);
    else await requireStore(context, store, " If you mean an empty store, add --allow-empty.");
    try {
      using stream = openOutputStream(context, file);
      const exported = await (stream === undefined
        ? exportToFile(context, store, file)
        : exportStore(context, store, (text) => writeTo(stream, text)));
      if (stream?.isStandard === true) return;
      context.print({ store, file, ...exported }, plain`exported ${exported.keys} keys of ${store} to ${file}\n`);
    } catch (error) {
      throw refuseFile(file, error);
    }
  },
});

async function writeTo(stream: OutputStream, text: string): Promise<void> {
  if (await stream.write(Buffer.from(stream.isTerminal ? withoutControls(text) : text))) return;
  throw new CliError("output_closed", "the output takes no more data, so the export is incomplete.");
}

function exportToFile(context: ExportContext, store: string, file: string): Promise<Exported> {
  return writeWholeFile({ file, replaces: context.flags.force }, async (partial) => {
    const exported = await exportStore(context, store, (text) => partial.write(Buffer.from(text)));
    partial.sync();
    return exported;
  });
}

function exportStore(context: ExportContext, store: string, write: Write): Promise<Exported> {
  return interruptibly(context, (options) =>
    Spool.with(async (spool) => {
      const position = await snapshot(context, store, spool, options);
      const takenAtMs = performance.now();
      const keys = spool.size;
      await write(headLine(store, context.flags.prefix ?? "", position));
      for (const page of spool.pages(CHUNK_BYTES, ({ text }) => text.length)) {
        const lines = page.map(({ key, text, expiryMs }) =>
          keyLine(key, text, expiryMs === null ? undefined : Math.max(1, Math.floor(expiryMs - takenAtMs))),
        );
        await write(lines.join(""));
        // Writing a file is synchronous, and a signal's handler needs a turn of the event loop.
        await setImmediate();
        options.signal.throwIfAborted();
      }
      await write(endLine(keys));
      return { keys, position };
    }),
  );
}

/** Fills the spool with the keys as they were at one position. @returns that position */
async function snapshot(context: ExportContext, store: string, spool: Spool, options: CallOptions): Promise<string> {
  // An unavailable cluster fails this first request quickly.
  let start = await context.call("stores.changes", { store }, { signal: options.signal });
  for (let attempt = 1; ; attempt++) {
    const position = await copyFrom(start.next, context, store, spool, options);
    if (position !== undefined) return position;
    if (attempt === ATTEMPTS) break;
    spool.clear();
    start = await context.call("stores.changes", { store }, options);
  }
  const cause = `the nodes dropped changes of ${shownName(store)} before they were read, ${ATTEMPTS} times`;
  throw new CliError(
    "refused",
    `no consistent export was possible, because ${cause}: retry when there are fewer writes.`,
  );
}

/** @returns the position of the copy, or undefined after a gap in the changes */
async function copyFrom(
  start: string,
  context: ExportContext,
  store: string,
  spool: Spool,
  options: CallOptions,
): Promise<string | undefined> {
  const range = { store, prefix: context.flags.prefix };
  const bar = progressBar(context.process.stderr, "entries", false);
  let copied = 0;
  const copy = (changes: readonly WireChange[]): void => {
    apply(spool, changes);
    bar.update("exporting", (copied += changes.length), copied);
  };
  try {
    return await listAndReplay((name, input) => context.call(name, input, options), range, start, copy);
  } finally {
    bar.end();
  }
}

function apply(spool: Spool, changes: readonly WireChange[]): void {
  const nowMs = performance.now();
  for (const { key, value, expires_in_ms: ttlMs } of changes) {
    if (value === undefined) spool.delete(key);
    else spool.set({ key, text: value.text, expiryMs: ttlMs === undefined ? null : nowMs + ttlMs, line: 0 });
  }
}
