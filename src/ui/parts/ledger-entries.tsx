import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import { usePointed } from "../data/hooks.ts";
import { type Entry, entryNumberOf, findEntries, readRange, submitterOf } from "../data/ledger.ts";
import { linkTo, type Place } from "../data/place.ts";
import { useScan, useSlowReading } from "../data/scan.ts";
import { clockTime, count, searchedName } from "../format.ts";
import { Json } from "./code.tsx";
import { Card, Empty, Facts, Loaded, Name, Payload, when } from "./layout.tsx";
import { type Column, Search, Switch, Table, usePaging } from "./table.tsx";

interface Props {
  /** The validator that is read, and the number of its last entry. */
  readonly caller: Caller;
  readonly node: string;
  readonly last: number;
  readonly place: Place;
}

const COLUMNS: readonly Column<Entry>[] = [
  ["Entry", ({ sequence }) => <a href={linkTo({ page: "ledger", q: String(sequence) })}>{sequence}</a>],
  ["Operation", ({ operation }) => <Payload text={operation.text} />],
  ["Client", (entry) => <Name text={submitterOf(entry)} />],
  ["Batch", ({ batch }) => count(batch), "end"],
  ["Time", (entry) => clockTime(entry.time_ms), "end"],
];

export function LedgerEntries(props: Props): VNode {
  const { node, place } = props;
  const sequence = entryNumberOf(place.q);
  const tools = (
    <>
      <Switch place={place} state="audit">
        With audit entries
      </Switch>
      <Search label="Entry number or text" place={place} />
    </>
  );
  return (
    <Card title="Entries" note={`Newest first, as ${node} reports them; not verified`} tools={tools}>
      {sequence === undefined ? <EntryList {...props} /> : <OneEntry {...props} sequence={sequence} />}
    </Card>
  );
}

function EntryList({ caller, node, last, place }: Props): VNode {
  const { after, buttons } = usePaging("entries");
  const [isPointed, pointerHandlers] = usePointed();
  const filter = { text: searchedName(place.q), hasAudit: place.state === "audit" };
  const scan = useScan(() => findEntries(caller, { ...filter, from: Number(after ?? last) }), {
    subject: [filter, after, node],
    // Later pages never change. A search may read much of the ledger, so it is not repeated.
    revision: after ?? (filter.text === "" ? last : undefined),
    isHeld: isPointed,
  });
  const next = scan.value?.next ?? 0;
  const none = filter.text
    ? "No entry matches"
    : last === 0
      ? "The ledger has no entries yet"
      : "There are only the nodes' audit entries";
  const empty = scan.isRunning ? "Searching…" : next > 0 ? `${none} after entry ${count(next)}.` : `${none}.`;
  return (
    <>
      <div {...pointerHandlers}>
        <Loaded from={scan}>
          {({ entries }) => <Table rows={entries} columns={COLUMNS} keyOf={({ sequence }) => sequence} empty={empty} />}
        </Loaded>
      </div>
      {buttons(scan.isRunning || next === 0 ? undefined : String(next))}
    </>
  );
}

function OneEntry({ caller, node, last, place, sequence }: Props & { sequence: number }): VNode {
  const exists = sequence >= 1 && sequence <= last;
  const reading = useSlowReading(async () => (exists ? readRange(caller, sequence, sequence) : []), {
    subject: [sequence, exists, node],
    revision: "final",
  });
  const show = ([entry]: readonly Entry[]): VNode =>
    entry === undefined ? (
      <Empty>
        {exists ? `Entry ${sequence} is lost.` : `There is no entry ${sequence}. The ledger has ${count(last)}.`}
      </Empty>
    ) : (
      <>
        <Facts
          items={[
            ["Entry", sequence],
            ["Time", when(entry.time_ms)],
            ["Client", <Name key="client" text={submitterOf(entry)} />],
            ["Received by", entry.node],
            ["Batch", count(entry.batch)],
          ]}
        />
        <p class="muted">Operation</p>
        <Json text={entry.operation.text} />
        <p class="muted">Result</p>
        <Json text={entry.result.text} />
      </>
    );
  return (
    <>
      <Loaded from={reading}>{show}</Loaded>
      <div class="row">
        <a href={linkTo({ ...place, q: undefined })}>All entries</a>
        <a href={linkTo({ ...place, q: `"${sequence}"` })}>Search for {sequence} as text</a>
      </div>
    </>
  );
}
