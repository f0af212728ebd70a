import { shownName } from "../../../api/names.ts";
import { readChanges } from "../../../api/stores/keys.ts";
import { limits } from "../../../library/client/api/limits.ts";
import { waitingRead } from "../../../library/client/shared-reads.ts";
import {
  countFlag,
  LISTENING_EXIT_CODES,
  passGap,
  throughOutages,
  untilStopped,
} from "../../support/cluster/listening.ts";
import { clientCommand, type ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, switchFlag } from "../../support/definition/flags.ts";
import { jsonLine, plain, printExactly } from "../../support/streams/output.ts";
import { entryLine } from "./keys.ts";
import { checkStoreName, prefixFlag, storeParameter } from "./names.ts";

const watchFlags = {
  prefix: prefixFlag,
  after: fieldFlag(
    readChanges,
    "after",
    "Continue after this version, or an export's position (default: only new changes)",
    "POSITION",
  ),
  count: countFlag("Exit after the transaction that brings this many changes"),
  skipGaps: switchFlag("Go on where changes may be missing, and report that on standard error"),
};

export const watchCommand = clientCommand({
  brief: "Print a store's changes as they commit",
  details: [
    "Prints each change as one line, once and in order, until SIGINT, SIGTERM or --count. A line has the key, a tab " +
      "and the value, or only the key if that was deleted or has expired. Once it has started, it outlasts failovers " +
      "and outages.",
    "The nodes keep only the latest changes. Where some may be missing, it fails. With --skip-gaps it goes on, and " +
      'with --json that report is {"gap":{"after":POSITION}}.',
  ],
  json: "lines of {key, value, version, expires_in_ms}, without value for a deletion",
  exitCodes: LISTENING_EXIT_CODES,
  args: [storeParameter],
  flags: watchFlags,
  run: (context, store) => untilStopped(context, (signal) => watch(context, store, signal)),
});

/** Each read continues at the previous reply's `next`, so a retry on any node neither skips nor repeats (rule S5). */
async function watch(
  context: ClientContext<FlagValues<typeof watchFlags>>,
  store: string,
  signal: AbortSignal,
): Promise<void> {
  const { prefix, after, count = Infinity } = context.flags;
  await checkStoreName(context, store);
  let page = await context.call("stores.changes", { store, prefix, after }, { signal });
  let position = after ?? page.next;
  if (!context.json) context.process.stderr.write(plain`watching ${store} after position ${position}\n`);
  for (let remaining = count; ;) {
    if (page.gap) passGap(context, gapText(store, position), position);
    // The changes of a transaction share a version. Stopping among them would make `--after` skip the rest.
    const lastVersion = page.changes[remaining - 1]?.version ?? page.next;
    const changes = page.changes.filter(({ version }) => Number(version) <= Number(lastVersion));
    const lines = changes.map((change) => (context.json ? jsonLine(change, { value: true }) : entryLine(change)));
    if (lines.length > 0) printExactly(context, `${lines.join("\n")}\n`);
    remaining -= changes.length;
    if (!(await context.outputTaken(signal)) || remaining <= 0) return;
    position = page.next;
    const input = { store, prefix, after: position, wait: limits.maxListenStepMs / 1000 };
    page = await throughOutages(context, signal, () => context.call("stores.changes", input, waitingRead(signal)));
  }
}

function gapText(store: string, after: string): string {
  return (
    `changes of ${shownName(store)} may be missing after position ${after}: ` +
    "the nodes no longer have them, the store was deleted, or the cluster was restored."
  );
}
