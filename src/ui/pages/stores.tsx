import type { VNode } from "preact";
import { limits } from "../../core/kernel/limits.ts";
import { type Store, storeTroubles } from "../../troubles/stores.ts";
import { HISTORY_READ } from "../data/feed.ts";
import { useInterval, useView } from "../data/hooks.ts";
import { TICK_MS } from "../data/live.ts";
import { linkTo, type Place } from "../data/place.ts";
import { useSlowReading } from "../data/scan.ts";
import { whyNoStores } from "../data/stores.ts";
import { bytes, count, searchedName } from "../format.ts";
import { TroubleBadges } from "../parts/troubles.tsx";
import { Card, Loaded, Name, Notice } from "../parts/layout.tsx";
import { type Column, Search, Switch, Table, usePaging } from "../parts/table.tsx";

const COLUMNS: readonly Column<Store>[] = [
  [
    "Store",
    (row) => (
      <>
        <a href={linkTo({ page: "stores", name: row.store })}>
          <Name text={row.store} />
        </a>{" "}
        <TroubleBadges troubles={storeTroubles(row)} />
      </>
    ),
  ],
  ["Keys", ({ keys }) => count(keys), "end"],
  ["Dedupe ids", (row) => count(row.dedupe_ids), "end"],
  ["Size", (row) => bytes(row.bytes), "end"],
  ["Waiting effects", ({ effects }) => count(effects), "end"],
];

export function StoresPage({ place }: { place: Place }): VNode {
  const reason = whyNoStores(useView());
  return reason === undefined ? <StoreList place={place} /> : <Notice tone="plain">{reason}</Notice>;
}

function StoreList({ place }: { place: Place }): VNode {
  const blocked = place.state === "blocked";
  const prefix = searchedName(place.q);
  const { after, buttons } = usePaging("stores");
  const input = { prefix, after, blocked, limit: limits.overviewRows };
  const reading = useSlowReading((caller) => caller.call("stores.names", input, HISTORY_READ), {
    subject: input,
    revision: useInterval(TICK_MS),
  });
  const empty =
    prefix || blocked || after
      ? "No store matches."
      : "There are no stores yet. Try: mufakat store set flags beta true";
  const tools = (
    <>
      <Switch place={place} state="blocked">
        With blocked effects
      </Switch>
      <Search label="Name starts with" place={place} />
    </>
  );
  return (
    <Card title="Stores by name" note="Effects are the messages, events and jobs of transactions" tools={tools}>
      <Loaded from={reading}>
        {({ stores }) => <Table rows={stores} columns={COLUMNS} keyOf={({ store }) => store} empty={empty} />}
      </Loaded>
      {buttons(reading.value?.next)}
    </Card>
  );
}
