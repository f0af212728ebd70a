import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Caller } from "../../client/caller.ts";
import type { Output } from "../../client/operations.ts";
import { limits } from "../../kernel/limits.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import { sum, total } from "../data/rates.ts";
import { clientOf, count, duration, rate, visible } from "../format.ts";
import { Action } from "../parts/actions.tsx";
import { Badge, Card, ClientName, Loaded, Name, Stats } from "../parts/layout.tsx";
import { type Column, Search, Table, usePaging } from "../parts/table.tsx";
import { overNodes } from "../pictures/traffic.tsx";
import { WaitGraph } from "../pictures/wait-graph.tsx";

type Lock = Output<"locks.overview">["locks"][string] & { readonly name: string };

const MAX_LISTED = 5;
/** A named session is shown as `session-19@web-1:4711`. */
const SESSION = /^session-\d+(@[\w.:-]+)?$/;
const COLUMNS: readonly Column<Lock>[] = [
  ["Lock", ({ name }) => <Name text={name} />],
  ["Mode", ({ type }) => <Badge tone={type === "exclusive" ? "accent" : "plain"}>{type ?? "free"}</Badge>, "end"],
  ["Fencing token", ({ fencing_token: token }) => token ?? "–", "end"],
  ["Holders", (lock) => <Few items={lock.holders} show={(holder) => <Holder lock={lock} {...holder} />} />],
  [
    "Waiters",
    ({ queue }) => (
      <Few
        items={queue}
        show={({ owner, lock_type: type, waiting_for_ms: ms }) => (
          <div>
            <ClientName text={owner} />
            <p class="muted">
              {type}, for {duration(ms)}
            </p>
          </div>
        )}
      />
    ),
  ],
];

export function LocksPage(): VNode {
  const { caller, token, history } = useView();
  const [prefix, setPrefix] = useState("");
  const { after, buttons } = usePaging(prefix);
  const reading = useReading<Output<"locks.overview">>(
    () =>
      prefix || after || token?.allow
        ? caller.call("locks.list", { prefix, after, limit: limits.overviewRows }, POLL)
        : caller.call("locks.overview", {}, POLL),
    [prefix, after],
  );
  const locks = reading.value && Object.entries(reading.value.locks).map(([name, lock]) => ({ ...lock, name }));
  const scope = prefix || after || token?.allow || reading.value?.next ? "of the locks listed below" : "of all locks";
  return (
    <>
      <Stats
        items={[
          ["Holders", count(locks && sum(locks, ({ holders }) => holders.length)), scope],
          ["Waiters", count(locks && sum(locks, ({ queue }) => queue.length)), scope],
          [
            "Longest wait",
            duration(locks && Math.max(...locks.flatMap(({ queue }) => queue.map((each) => each.waiting_for_ms)))),
            scope,
          ],
          [
            "Requests",
            rate(
              overNodes(history.at(-1), ({ requests }) =>
                total(requests.filter(({ subsystem }) => subsystem === "locks")),
              ),
            ),
            "on the nodes that answer",
          ],
        ]}
      />
      <Card title="Wait-for graph" note="An arrow points from a waiter to the client that blocks it">
        <Loaded from={reading}>{(page) => <WaitGraph {...page} />}</Loaded>
      </Card>
      <Card title="Held locks" tools={<Search label="Name starts with" value={prefix} onChange={setPrefix} />}>
        <Loaded from={reading}>
          {() => (
            <Table
              rows={locks ?? []}
              columns={COLUMNS}
              keyOf={({ name }) => name}
              empty={prefix ? "No held lock has such a name." : "No lock is held. Try: mufakat bench locks"}
            />
          )}
        </Loaded>
        {buttons(reading.value?.next)}
      </Card>
    </>
  );
}

function Few<Item>({ items, show }: { items: readonly Item[]; show: (item: Item) => VNode }): VNode {
  const [shown, setShown] = useState(MAX_LISTED);
  if (items.length === 0) return <>–</>;
  return (
    <ul class="few">
      {items.slice(0, shown).map((item, at) => (
        <li key={at}>{show(item)}</li>
      ))}
      {items.length > shown && (
        <li>
          <button onClick={() => setShown(4 * shown)}>{count(items.length - shown)} more…</button>
        </li>
      )}
    </ul>
  );
}

function Holder({
  lock,
  owner,
  held_for_ms: heldMs,
  expires_in_ms: leftMs,
}: Lock["holders"][number] & { lock: Lock }): VNode {
  const node = useView().members.find(({ id }) => id === owner);
  const release = async (caller: Caller): Promise<string> => {
    // The token keeps a late confirmation from releasing the next holder. Readers share it, so they are named too. An
    // anonymous reader is shown under its node's id, and only that node can identify it.
    const isReader = lock.type === "shared";
    const holder = !isReader || node !== undefined ? {} : SESSION.test(owner) ? { session: owner } : { owner };
    const through = (isReader ? node?.feed?.caller : undefined) ?? caller;
    const done = await through.call("locks.release", {
      lock_name: lock.name,
      fencing_token: lock.fencing_token ?? undefined,
      ...holder,
    });
    return `Released the hold of ${visible(clientOf(done.released_by), 100)}.`;
  };
  return (
    <>
      <div>
        <ClientName text={owner} />
        <p class="muted">
          for {duration(heldMs)}, expires in {duration(leftMs)}
        </p>
      </div>
      <Action
        label="Release"
        subject={lock.name}
        needs="operator"
        isDestructive
        run={release}
        consequence={`${clientOf(owner)} loses this lock and may keep working. Only a resource that checks fencing tokens is safe from it.`}
      />
    </>
  );
}
