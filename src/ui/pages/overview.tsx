import type { VNode } from "preact";
import { limits } from "../../core/kernel/limits.ts";
import * as checks from "../../troubles/check.ts";
import { type Listing, MAX_LISTED } from "../../troubles/listings.ts";
import { OLD_BACKLOG_MS } from "../../troubles/trouble.ts";
import { useCheck } from "../data/checks.ts";
import { useView } from "../data/hooks.ts";
import { sum } from "../data/rates.ts";
import { isGranted, type Subsystem } from "../data/rights.ts";
import type { Scan } from "../data/scan.ts";
import { count, exact, plural, visible } from "../format.ts";
import { HealthBadge } from "../parts/health.tsx";
import { Card, Empty, Notice, Stats } from "../parts/layout.tsx";
import { TroubleList } from "../parts/troubles.tsx";

type Check<Row> = (deps: checks.CheckDependencies) => Promise<checks.Checked<Row>>;

export function OverviewPage(): VNode {
  const view = useView();
  const jobs = useListing("jobs", checks.checkJobQueues);
  const queues = useListing("queues", checks.checkQueues);
  const topics = useListing("topics", checks.checkTopics);
  const stores = useListing("stores", checks.checkStores);
  const claims = useListing("locks", checks.checkLocks);
  const listings = Object.entries<Scan<checks.Checked<unknown>>>({
    "job queues": jobs,
    "message queues": queues,
    "topics with subscriptions": topics,
    "stores with blocked effects": stores,
    locks: claims,
  });
  const troubles = [...view.faults, ...listings.flatMap(([, { value }]) => value?.troubles ?? [])];
  const isComplete = listings.every(([, { value }]) => value?.isTruncated === false && value.uninspected === 0);
  const total = <Row,>({ value }: Scan<Listing<Row>>, read: (row: Row) => number): number | undefined =>
    value && sum(value.rows, read);
  const within = ({ value }: Scan<Listing<unknown>>, noun: string): string =>
    value ? `in ${plural(value.rows.length, noun)}` : "";
  const scope = view.token?.allow ? " Only the names that your token is granted are checked." : "";
  return (
    <>
      <Card
        title="Needs attention"
        note={`A backlog is old after ${exact(OLD_BACKLOG_MS)}, and a wait for a lock is long after ${exact(limits.stuckMs)}.${scope}`}
      >
        <Unchecked listings={listings} />
        {troubles.length > 0 && <TroubleList troubles={troubles} />}
        {troubles.length === 0 && isComplete && <Empty>Nothing needs attention.</Empty>}
        {listings.some(([, { isRunning }]) => isRunning) && <Empty>Checking…</Empty>}
      </Card>
      <Stats
        items={[
          ["Waiting jobs", count(total(jobs, ({ waiting }) => waiting)), within(jobs, "job queue")],
          ["Active jobs", count(total(jobs, ({ active }) => active)), "running now"],
          ["Ready messages", count(total(queues, ({ ready }) => ready)), within(queues, "queue")],
          [
            "Lock holders",
            count(total(claims, ({ holders }) => holders.length)),
            `${count(total(claims, ({ queue }) => queue.length))} waiting`,
          ],
        ]}
      />
      <ClusterHealth />
    </>
  );
}

/**
 * Reads a subsystem's listing. There is nothing to list if the token may not see the subsystem, or if the cluster does not
 * support it.
 */
function useListing<Row>(subsystem: Subsystem, check: Check<Row>): Scan<checks.Checked<Row>> {
  const { figures, token } = useView();
  const isWanted = checks.hasSubsystem(figures.cluster, subsystem) && isGranted(token, subsystem);
  return useCheck(async (deps) => (isWanted ? check(deps) : checks.NOTHING), isWanted);
}

/** An outage fails all listings alike, so each error is shown once. */
function Unchecked({ listings }: { listings: readonly [what: string, Scan<checks.Checked<unknown>>][] }): VNode {
  const names = (some: typeof listings): string => new Intl.ListFormat("en").format(some.map(([what]) => what));
  const failures = [...Map.groupBy(listings, ([, { error }]) => error)];
  const truncated = listings.filter(([, { value }]) => value?.isTruncated);
  const partial = listings.filter(([, { value }]) => value?.uninspected);
  return (
    <>
      {failures.map(
        ([error, alike]) =>
          error !== undefined && (
            <Notice key={error} tone="bad">
              The {names(alike)} could not be checked: {visible(error)}
            </Notice>
          ),
      )}
      {truncated.length > 0 && (
        <Notice tone="warn">
          Only the first {count(MAX_LISTED)} {names(truncated)} by name are checked.
        </Notice>
      )}
      {partial.length > 0 && (
        <Notice tone="plain">
          Causes, flows and schedules were not read for{" "}
          {count(sum(partial, ([, { value }]) => value?.uninspected ?? 0))} of the {names(partial)}. Each one's own page
          checks them.
        </Notice>
      )}
    </>
  );
}

function ClusterHealth(): VNode {
  const view = useView();
  const up = view.members.filter(({ state }) => state !== "gone").length;
  const leader = view.groups[0]?.leader;
  return (
    <Card title="The cluster itself" note="Whether the nodes serve requests, whatever happens to the work in them">
      <p class="row">
        <HealthBadge view={view} />
        <span>
          Nodes up: {up} of {view.members.length}. {leader ? `${leader} is the leader.` : "There is no leader."}
        </span>
        <a href="#cluster">See the nodes</a>
      </p>
    </Card>
  );
}
