import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import type { Output } from "../../library/client/operations.ts";
import { limits } from "../../core/kernel/limits.ts";
import { checkLocks } from "../../troubles/check.ts";
import type { Claims } from "../../troubles/locks.ts";
import { byUrgency, FIRST_OF_KIND } from "../../troubles/trouble.ts";
import { useCheck } from "../data/checks.ts";
import { longestWait } from "../data/claims.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import type { Place } from "../data/place.ts";
import { sum, total } from "../data/rates.ts";
import { clientOf, count, duration, rate, searchedName, shortName } from "../format.ts";
import { Action } from "../parts/actions.tsx";
import { Badge, Card, ClientName, Loaded, Name, Stats } from "../parts/layout.tsx";
import { SEMAPHORE_COLUMNS } from "../parts/semaphores.tsx";
import { type Column, Few, Search, Table, usePaging } from "../parts/table.tsx";
import { TroubleNotices } from "../parts/troubles.tsx";
import { overNodes } from "../pictures/traffic.tsx";
import { WaitCycle } from "../pictures/wait-cycle.tsx";
import { WaitGraph } from "../pictures/wait-graph.tsx";

type Lock = Output<"locks.overview">["locks"][string] & { readonly name: string };

/** A named session is shown as `session-19@web-1:4711`. */
const SESSION = /^session-\d+(@[\w.:-]+)?$/;
const COLUMNS: readonly Column<Lock>[] = [
  ["Lock", ({ name }) => <Name text={name} />],
  ["Mode", ({ type }) => <Badge tone={type === "exclusive" ? "accent" : "plain"}>{type ?? "free"}</Badge>, "end"],
  ["Fencing token", ({ fencing_token: token }) => token ?? "–", "end"],
  ["Holders", (lock) => <Few items={lock.holders} show={(holder) => <Holder lock={lock} {...holder} />} />],
  [
    "Waiters",
    ({ queue, election }) => (
      <Few
        items={queue}
        show={({ owner, lock_type: type, waiting_for_ms: ms }) => (
          <div>
            <ClientName text={owner} />
            <p class="muted">
              {election ? "standby" : type}, for {duration(ms)}
            </p>
          </div>
        )}
      />
    ),
  ],
];

export function LocksPage({ place }: { place: Place }): VNode {
  const { caller, token } = useView();
  const prefix = place.q === undefined ? (place.name ?? "") : searchedName(place.q);
  const { after, buttons } = usePaging("locks");
  const permitPaging = usePaging("semaphores");
  const page = { prefix, after, limit: limits.overviewRows };
  const isFiltered = Boolean(prefix || after || token?.allow);
  const reading = useReading<Output<"locks.overview">>(
    () => (isFiltered ? caller.call("locks.list", page, POLL) : caller.call("locks.overview", {}, POLL)),
    [prefix, after],
  );
  const permits = useReading(
    () => caller.call("semaphores.list", { ...page, after: permitPaging.after }, POLL),
    [prefix, permitPaging.after],
  );
  const locks = Object.entries(reading.value?.locks ?? {}).map(([name, lock]) => ({ ...lock, name }));
  const semaphores = permits.value?.semaphores ?? [];
  const claims = [...locks, ...semaphores.map((each) => ({ ...each, name: each.semaphore }))];
  const isPart = Boolean(
    isFiltered || reading.value?.next || permitPaging.after || permits.value?.next || permits.error,
  );
  return (
    <>
      <LockTroubles prefix={prefix} />
      <Totals claims={reading.value && claims} isPart={isPart} />
      <Card title="Wait-for graph" note="An arrow points from a waiter to the client that blocks it">
        <Loaded from={reading}>{({ wait_for_graph: graph }) => <WaitGraph claims={claims} graph={graph} />}</Loaded>
      </Card>
      <Card title="Held locks" tools={<Search label="Name starts with" place={place} initial={place.name ?? ""} />}>
        <Loaded from={reading}>
          {() => (
            <Table
              rows={locks}
              columns={COLUMNS}
              keyOf={({ name }) => name}
              empty={prefix ? "No held lock has such a name." : "No lock is held. Try: mufakat bench locks"}
            />
          )}
        </Loaded>
        {buttons(reading.value?.next)}
      </Card>
      <Card title="Semaphores" note="The search above applies here too">
        <Loaded from={permits}>
          {() => (
            <Table
              rows={semaphores}
              columns={SEMAPHORE_COLUMNS}
              keyOf={({ semaphore }) => semaphore}
              empty={prefix ? "No semaphore in use has such a name." : "No permits are held."}
            />
          )}
        </Loaded>
        {permitPaging.buttons(permits.value?.next)}
      </Card>
    </>
  );
}

/** Checks all locks, because a cycle leads beyond those that the page lists. */
function LockTroubles({ prefix }: { prefix: string }): VNode {
  const { troubles = [], cycles = [] } = useCheck(checkLocks, "locks").value ?? {};
  const others = troubles.filter(({ kind, name }) => kind !== "deadlock" && name.startsWith(prefix));
  const drawn = cycles.filter((cycle) => cycle.some(({ lock }) => lock.startsWith(prefix)));
  return (
    <>
      <TroubleNotices from={{ value: others.sort(byUrgency).slice(0, FIRST_OF_KIND) }} />
      {drawn.length > 0 && (
        <Card
          title="Possible deadlock"
          note="An arrow points to the holder of the wanted lock. End one of these clients, or release one lock."
        >
          <div class="row">
            {drawn.slice(0, FIRST_OF_KIND).map((cycle) => (
              <WaitCycle key={cycle[0]?.lock} cycle={cycle} />
            ))}
          </div>
        </Card>
      )}
    </>
  );
}

function Totals({ claims, isPart }: { claims: readonly Claims[] | undefined; isPart: boolean }): VNode {
  const longest = longestWait(claims ?? []);
  const scope = isPart ? "of those listed below" : "of locks and semaphores";
  const waited = longest ? `for ${shortName(longest.name, 24)}` : "without standbys";
  const requestRate = overNodes(useView().history.at(-1), ({ requests }) =>
    total(requests.filter(({ subsystem }) => subsystem === "locks")),
  );
  return (
    <Stats
      items={[
        ["Holders", count(claims && sum(claims, ({ holders }) => holders.length)), scope],
        ["Waiters", count(claims && sum(claims, ({ queue }) => queue.length)), scope],
        ["Longest wait", duration(longest?.ms), isPart ? `${waited}, ${scope}` : waited],
        ["Requests", rate(requestRate), "on the nodes that answer"],
      ]}
    />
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
    // The fencing token ensures that a late confirmation does not release the next holder. The holders of a shared lock
    // all have the same token, so the request must name the holder too. An anonymous holder is shown under its node's
    // id, and only that node can identify it, so the request goes to that node.
    const isReader = lock.type === "shared";
    const holder = !isReader || node !== undefined ? {} : SESSION.test(owner) ? { session: owner } : { owner };
    const through = (isReader ? node?.feed?.caller : undefined) ?? caller;
    const done = await through.call("locks.release", {
      lock_name: lock.name,
      fencing_token: lock.fencing_token ?? undefined,
      ...holder,
    });
    return `Released the hold of ${shortName(clientOf(done.released_by), 100)}.`;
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
