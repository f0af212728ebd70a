import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import type { Semaphore } from "../data/claims.ts";
import { clientOf, count, duration, plural, shortName } from "../format.ts";
import { Action } from "./actions.tsx";
import { ClientName, Name } from "./layout.tsx";
import { type Column, Few } from "./table.tsx";

export const SEMAPHORE_COLUMNS: readonly Column<Semaphore>[] = [
  ["Semaphore", ({ semaphore }) => <Name text={semaphore} />],
  ["Free", ({ available, limit }) => `${count(available)} of ${count(limit)}`, "end"],
  [
    "Holders",
    ({ semaphore, holders }) => (
      <Few items={holders} show={(hold) => <PermitHolder semaphore={semaphore} hold={hold} />} />
    ),
  ],
  ["Waiters", ({ queue }) => <Few items={queue} show={(waiter) => <PermitWaiter {...waiter} />} />],
];

function PermitHolder({ semaphore, hold }: { semaphore: string; hold: Semaphore["holders"][number] }): VNode {
  const release = async (caller: Caller): Promise<string> => {
    // Each grant has its own fencing token, so confirming the dialog late cannot release the next holder's permits.
    const done = await caller.call("semaphores.release", { semaphore, fencing_token: hold.fencing_token });
    return `Released the permits of ${shortName(clientOf(done.released_by), 100)}.`;
  };
  return (
    <>
      <div>
        <ClientName text={hold.owner} />
        <p class="muted">
          {plural(hold.permits, "permit")}, for {duration(hold.held_for_ms)}, expires in {duration(hold.expires_in_ms)}
        </p>
      </div>
      <Action
        label="Release"
        subject={semaphore}
        needs="operator"
        isDestructive
        run={release}
        consequence={`${clientOf(hold.owner)} loses its permits and may keep working. Only a resource that checks fencing tokens is safe from it.`}
      />
    </>
  );
}

function PermitWaiter({ owner, permits, waiting_for_ms: waitedMs }: Semaphore["queue"][number]): VNode {
  return (
    <div>
      <ClientName text={owner} />
      <p class="muted">
        {plural(permits, "permit")}, for {duration(waitedMs)}
      </p>
    </div>
  );
}
