import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import { MufakatError } from "../../library/client/errors.ts";
import {
  type Concern,
  jobQueueConcerns,
  LONG_WAIT_MS,
  lockConcerns,
  messageQueueConcerns,
  OLD_BACKLOG_MS,
  storeConcerns,
  topicConcerns,
} from "../data/attention.ts";
import { faultsOf } from "../data/faults.ts";
import { useInterval, useView } from "../data/hooks.ts";
import {
  listBlockedStores,
  listClaims,
  type Listing,
  listJobQueues,
  listQueues,
  listSubscribedTopics,
  MAX_LISTED,
} from "../data/listings.ts";
import type { View } from "../data/live.ts";
import { sum } from "../data/rates.ts";
import { isGranted, type Subsystem } from "../data/rights.ts";
import { type Scan, useSlowReading } from "../data/scan.ts";
import { whyNoStores } from "../data/stores.ts";
import { whyNoTopics } from "../data/topics.ts";
import { count, exact, plural, visible } from "../format.ts";
import { ConcernList } from "../parts/concerns.tsx";
import { HealthBadge } from "../parts/health.tsx";
import { Card, Empty, Notice, Stats } from "../parts/layout.tsx";

const POLL_MS = 2_000;
const NOTHING = { rows: [], isTruncated: false } as const;

export function OverviewPage(): VNode {
  const view = useView();
  const jobs = useListing("jobs", listJobQueues);
  const queues = useListing("queues", listQueues);
  const topics = useListing("topics", listSubscribedTopics);
  const stores = useListing("stores", listBlockedStores);
  const claims = useListing("locks", listClaims);
  const listings = Object.entries<Scan<Listing<unknown>>>({
    "job queues": jobs,
    "message queues": queues,
    "topics with subscriptions": topics,
    "stores with blocked effects": stores,
    locks: claims,
  });
  const concerns: Concern[] = [
    ...faultsOf(view).map(({ subject, text }): Concern => ({
      kind: "node",
      name: subject,
      detail: text,
      place: { page: "cluster" },
      weight: 0,
    })),
    ...(jobs.value?.rows ?? []).flatMap((queue) => [...jobQueueConcerns(queue)]),
    ...messageQueueConcerns(queues.value?.rows ?? []),
    ...(topics.value?.rows ?? []).flatMap(topicConcerns),
    ...(stores.value?.rows ?? []).flatMap(storeConcerns),
    ...lockConcerns(claims.value?.rows ?? []),
  ];
  const isComplete = listings.every(([, { value }]) => value?.isTruncated === false);
  const total = <Row,>({ value }: Scan<Listing<Row>>, read: (row: Row) => number): number | undefined =>
    value && sum(value.rows, read);
  const within = ({ value }: Scan<Listing<unknown>>, noun: string): string =>
    value ? `in ${plural(value.rows.length, noun)}` : "";
  const scope = view.token?.allow ? " Only the names that your token is granted are checked." : "";
  return (
    <>
      <Card
        title="Needs attention"
        note={`A backlog is old after ${exact(OLD_BACKLOG_MS)}, and a wait for a lock is long after ${exact(LONG_WAIT_MS)}.${scope}`}
      >
        {listings.map(([what, listing]) => (
          <Unchecked key={what} what={what} listing={listing} />
        ))}
        {concerns.length > 0 && <ConcernList concerns={concerns} />}
        {concerns.length === 0 && isComplete && <Empty>Nothing needs attention.</Empty>}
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
function useListing<Row>(subsystem: Subsystem, list: (caller: Caller) => Promise<Listing<Row>>): Scan<Listing<Row>> {
  const isWanted = isListable(useView(), subsystem);
  const read = async (caller: Caller): Promise<Listing<Row>> => {
    try {
      return isWanted ? await list(caller) : NOTHING;
    } catch (error) {
      const isInRedis = error instanceof MufakatError && error.details?.["feature"] === "jobs";
      if (subsystem === "jobs" && isInRedis) return NOTHING;
      throw error;
    }
  };
  return useSlowReading(read, { subject: isWanted, revision: useInterval(POLL_MS) });
}

function isListable(view: View, subsystem: Subsystem): boolean {
  if (subsystem === "topics") return whyNoTopics(view) === undefined;
  if (subsystem === "stores") return whyNoStores(view) === undefined;
  return isGranted(view.token, subsystem);
}

function Unchecked({
  what,
  listing: { error, value },
}: {
  what: string;
  listing: Scan<Listing<unknown>>;
}): VNode | null {
  if (error !== undefined)
    return (
      <Notice tone="bad">
        The {what} could not be checked: {visible(error)}
      </Notice>
    );
  return value?.isTruncated ? (
    <Notice tone="warn">
      Only the first {count(MAX_LISTED)} {what} by name are checked.
    </Notice>
  ) : null;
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
