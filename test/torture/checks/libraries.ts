/** What the Python and the JavaScript client tell their applications. */
import type { HistoryRecord, LibraryRecord } from "../history.ts";
import type { Violation } from "./violation.ts";

export function checkLibraries({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  const events = Map.groupBy(
    records.filter((record) => record.type === "library"),
    ({ event }) => event,
  );
  const byName = (event: LibraryRecord["event"]) => Map.groupBy(events.get(event) ?? [], ({ name }) => name);
  const broken = (rule: string, what: string, ...shown: LibraryRecord[]): Violation => ({
    rule,
    what,
    records: shown.map(({ n }) => n),
  });
  const handled = byName("handled");
  const isWhole = records.some(({ type }) => type === "end");
  return [
    ...[...byName("held").values()].flatMap(overlaps).map(([first, second]) => {
      const what = `${first.client} had ${first.name} with token ${first.token}, and ${second.client} with ${second.token}`;
      return broken("a client holds a lock only until its successor gets it", what, first, second);
    }),
    ...[...byName("claimed")]
      .filter(([, winners]) => winners.length > 1)
      .map(([name, winners]) => broken("a claim has one winner", `${name} has ${winners.length}`, ...winners)),
    ...[...handled]
      .filter(([, runs]) => new Set(runs.map(({ id }) => id)).size > 1)
      .map(([name, runs]) => broken("a client publishes a message once", `message ${name} has several ids`, ...runs)),
    ...(events.get("published") ?? [])
      .filter(({ name }) => isWhole && !handled.has(name))
      .map((record) => broken("a worker gets every confirmed message", `message ${record.name} is missing`, record)),
  ];
}

/** The pairs of one lock's holds that conflict, where the first was still held after the second was granted. */
function overlaps(holds: readonly LibraryRecord[]): [LibraryRecord, LibraryRecord][] {
  const pairs: [LibraryRecord, LibraryRecord][] = [];
  // Of the holds with smaller tokens, the one that was held last.
  let latest: LibraryRecord | undefined;
  for (const [, peers] of [...Map.groupBy(holds, ({ token }) => token!)].toSorted(([a], [b]) => a - b)) {
    if (peers.length > 1 && peers.some(({ shared }) => shared !== true)) pairs.push([peers[0]!, peers[1]!]);
    for (const hold of peers)
      if (latest !== undefined && latest.held_us! > hold.granted_us!) pairs.push([latest, hold]);
    for (const hold of peers) if (latest === undefined || hold.held_us! > latest.held_us!) latest = hold;
  }
  return pairs;
}
