import type { VNode } from "preact";
import { useInterval, useView } from "../data/hooks.ts";
import { TICK_MS } from "../data/live.ts";
import { useSlowReading } from "../data/scan.ts";
import { readKey, type StoreEntry, whyNoStores } from "../data/stores.ts";
import { bytes, duration } from "../format.ts";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Json } from "../parts/code.tsx";
import { KeyActions } from "../parts/key-actions.tsx";
import { Card, Empty, Facts, Loaded, Notice } from "../parts/layout.tsx";

export function StoreKeyPage({ queue: store, id }: { queue: string; id: string }): VNode {
  const reason = whyNoStores(useView(), store);
  if (reason === undefined) return <StoreKey store={store} id={id} />;
  return (
    <>
      <Breadcrumbs page="stores" queue={store} item={id} />
      <Notice tone="plain">{reason}</Notice>
    </>
  );
}

/** @param id the key. Preact reserves the property `key`. */
function StoreKey({ store, id }: { store: string; id: string }): VNode {
  const reading = useSlowReading((caller) => readKey(caller, store, id), {
    subject: [store, id],
    revision: useInterval(TICK_MS),
  });
  return (
    <>
      <Breadcrumbs page="stores" queue={store} item={id}>
        {reading.value && <KeyActions store={store} entry={reading.value} />}
      </Breadcrumbs>
      <Loaded from={reading}>
        {(entry) =>
          entry === null ? (
            <Empty>The store has no such key. It may have been deleted, or have expired.</Empty>
          ) : (
            <EntryCards entry={entry} />
          )
        }
      </Loaded>
    </>
  );
}

function EntryCards({ entry }: { entry: StoreEntry }): VNode {
  const { value, version, expires_in_ms: expiresInMs } = entry;
  return (
    <>
      <Card title="Value" isHalf>
        <Json text={value.text} />
      </Card>
      <Card title="Details" isHalf>
        <Facts
          items={[
            ["Version", version],
            ["Size", bytes(entry.bytes)],
            ["Expires", expiresInMs === undefined ? "Never" : `In ${duration(expiresInMs)}`],
          ]}
        />
      </Card>
    </>
  );
}
