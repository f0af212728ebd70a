import type { VNode } from "preact";
import { storeTroubles } from "../../troubles/stores.ts";
import { POLL } from "../data/feed.ts";
import { useInterval, useLastValue, usePointed, useReading, useView } from "../data/hooks.ts";
import { TICK_MS } from "../data/live.ts";
import { linkTo, type Place } from "../data/place.ts";
import { useSlowReading } from "../data/scan.ts";
import { listKeys, type StoreEntry, type StoreStats, whyNoStores } from "../data/stores.ts";
import { bytes, count, duration, plural, searchedName, visible } from "../format.ts";
import { Action } from "../parts/actions.tsx";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Troubles } from "../parts/troubles.tsx";
import { Effects } from "../parts/effects.tsx";
import { CreateKey, KeyActions } from "../parts/key-actions.tsx";
import { Card, Loaded, Notice, Payload, ReadFailure, Stats } from "../parts/layout.tsx";
import { type Column, Search, Table, usePaging } from "../parts/table.tsx";

export function StorePage({ queue: store, place }: { queue: string; place: Place }): VNode {
  const reason = whyNoStores(useView(), store);
  if (reason === undefined) return <Store store={store} place={place} />;
  return (
    <>
      <Breadcrumbs page="stores" queue={store} />
      <Notice tone="plain">{reason}</Notice>
    </>
  );
}

function Store({ store, place }: { store: string; place: Place }): VNode {
  const { caller } = useView();
  const reading = useReading(() => caller.call("stores.stats", { store }, POLL), [store], useInterval(TICK_MS));
  const stats = useLastValue(reading);
  return (
    <>
      <Breadcrumbs page="stores" queue={store}>
        <CreateKey store={store} start={searchedName(place.q)} />
        {stats && <DeleteStore stats={stats} />}
      </Breadcrumbs>
      <ReadFailure error={reading.error} hasFigures={stats !== undefined} />
      {stats && (
        <>
          <Troubles
            of={["stores", store]}
            inspect={async ({ call }) => storeTroubles(await call("stores.stats", { store }))}
          />
          <Stats
            items={[
              ["Keys", count(stats.keys), "that have not expired"],
              ["Dedupe ids", count(stats.dedupe_ids), "of recent transactions"],
              ["Size", bytes(stats.bytes), "of keys, values and ids"],
              ["Waiting effects", count(stats.effects), `${count(stats.blocked_effects)} blocked`],
            ]}
          />
          {stats.blocked_effects > 0 && <Effects stats={stats} />}
          <Keys store={store} place={place} />
          {/* A busy store's effects come and go. Above the keys, they would move the buttons under the pointer. */}
          {stats.blocked_effects === 0 && <Effects stats={stats} />}
        </>
      )}
    </>
  );
}

function DeleteStore({ stats: { store, keys, dedupe_ids: ids } }: { stats: StoreStats }): VNode {
  return (
    <Action
      label="Delete store"
      subject={store}
      needs="operator"
      isDestructive
      consequence={`This permanently deletes all keys (now ${count(keys)}) and dedupe ids (now ${count(ids)}), so a repeated transaction commits again. Waiting effects still reach their targets.`}
      run={async (caller) =>
        `Deleted the store with its ${plural((await caller.call("stores.drop", { store })).keys, "key")}.`
      }
    />
  );
}

function Keys({ store, place }: { store: string; place: Place }): VNode {
  const prefix = searchedName(place.q);
  const { after, buttons } = usePaging("keys");
  const [isPointed, pointerHandlers] = usePointed();
  const query = { store, prefix, after };
  const page = useSlowReading((caller) => listKeys(caller, query), {
    subject: query,
    revision: useInterval(TICK_MS),
    isHeld: isPointed,
  });
  const columns: Column<StoreEntry>[] = [
    [
      "Key",
      ({ key }) => (
        <a class="wrapped" href={linkTo({ page: "stores", name: store, id: key })}>
          <bdi>{visible(key)}</bdi>
        </a>
      ),
    ],
    ["Value", ({ value }) => <Payload text={value.text} />],
    ["Size", (entry) => bytes(entry.bytes), "end"],
    ["Expires in", (entry) => duration(entry.expires_in_ms), "end"],
    ["Actions", (entry) => <KeyActions store={store} entry={entry} />, "end"],
  ];
  const empty = after ? "No later key is left." : prefix ? "No key starts with that." : "The store has no keys.";
  const search = <Search label="Key starts with" place={place} />;
  return (
    <Card title="Keys" note="In the order of their UTF-8 bytes" tools={search}>
      <div {...pointerHandlers}>
        <Loaded from={page}>
          {({ entries }) => <Table rows={entries} columns={columns} keyOf={({ key }) => key} empty={empty} />}
        </Loaded>
      </div>
      {buttons(page.value?.next)}
    </Card>
  );
}
