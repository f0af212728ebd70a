import type { VNode } from "preact";
import type { Output } from "../../library/client/operations.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import type { Member } from "../data/live.ts";
import type { Place } from "../data/place.ts";
import { type Figures, hitRatio, sum } from "../data/rates.ts";
import { bytes, count, duration, percent, rate, searchedName } from "../format.ts";
import { CachedKey } from "../parts/cached-key.tsx";
import { Badge, Card, Empty, Loaded, MemberName, Name, Stats } from "../parts/layout.tsx";
import { type Column, Search, Table } from "../parts/table.tsx";
import { Ring } from "../pictures/ring.tsx";
import { ChartByNode, Latency, overNodes } from "../pictures/traffic.tsx";

const STATES = [
  ["M", "Modified"],
  ["E", "Exclusive"],
  ["S", "Shared"],
  ["I", "Invalid"],
] as const;
const COLUMNS: readonly Column<Member>[] = [
  [
    "Node",
    (member) => (
      <>
        <MemberName {...member} />
        {member.feed?.figures?.cache.has_lease === false && <Badge tone="warn">No lease</Badge>}
      </>
    ),
  ],
  ["Lines", ({ feed }) => (feed?.figures ? stateBar(feed.figures) : "–")],
  ...STATES.map(([state, word]): Column<Member> => [
    word,
    ({ feed }) => count(feed?.figures?.cache.states[state]),
    "end",
  ]),
  ["Evictions", ({ feed }) => count(feed?.figures?.cache.evictions), "end"],
  ["Size", ({ feed }) => bytes(feed?.figures?.cache.bytes), "end"],
];

type SlowClient = Output<"cache.loans">["slow_clients"][number] & { readonly node: string };

const SLOW_COLUMNS: readonly Column<SlowClient>[] = [
  ["Slow client", ({ client }) => <Name text={client} />],
  ["Delayed a write on", ({ node }) => node],
  ["Times", ({ times }) => count(times), "end"],
  ["Last", (slow) => `${duration(slow.age_ms)} ago`, "end"],
];

export function CachePage({ place }: { place: Place }): VNode {
  const { members, history } = useView();
  const caches = members
    .flatMap(({ feed }) => feed?.figures ?? [])
    .map(({ cache, near_cache: near }) => ({ ...cache, near_hits: near?.hits ?? 0 }));
  const now = history.at(-1);
  return (
    <>
      <Stats
        items={[
          [
            "Hit ratio",
            percent(hitRatio([...(now?.nodes.values() ?? [])])),
            `${percent(hitRatio(caches))} since the nodes started`,
          ],
          [
            "Reads",
            rate(overNodes(now, ({ hits, near_hits, misses }) => hits + near_hits + misses)),
            "on nodes and in near caches",
          ],
          ["Invalidations", rate(overNodes(now, (rates) => rates.invalidations)), "by other nodes' writes"],
          [
            "Copies",
            count(sum(caches, (cache) => cache.entries)),
            `${bytes(sum(caches, (cache) => cache.bytes))} of ${bytes(sum(caches, (cache) => cache.max_bytes))}`,
          ],
        ]}
      />
      <NearCache />
      <KeyExplorer place={place} />
      <ChartByNode
        title="Hit ratio"
        note="Reads served from the memory of a node or of its clients"
        read={(rates) => hitRatio([rates])}
        format={percent}
      />
      <Latency subsystem="cache" />
      <Card
        title="States by node"
        tools={
          <ul class="legend">
            {STATES.map(([state, word]) => (
              <li key={state} class={`key state-${state}`}>
                {word}
              </li>
            ))}
          </ul>
        }
      >
        <Table rows={members} columns={COLUMNS} keyOf={({ id }) => id} />
      </Card>
    </>
  );
}

function NearCache(): VNode {
  const { members, history } = useView();
  const trackers = members.flatMap(({ feed }) => feed?.figures?.near_cache ?? []);
  const now = history.at(-1);
  if (trackers.every(({ clients, hits, slow_clients }) => clients + hits + slow_clients === 0)) {
    return <Card title="Near cache" note="No node reports a client with the option nearCache" />;
  }
  return (
    <Card title="Near cache" note="Reads that clients served from their own memory">
      <Stats
        items={[
          // One client can hold cached copies from several nodes, so a sum over the nodes would count it more than
          // once.
          ["Clients", count(Math.max(...trackers.map(({ clients }) => clients))), "the most on one node"],
          [
            "Hits",
            rate(overNodes(now, (rates) => rates.near_hits)),
            `tracked copies: ${count(sum(trackers, ({ copies }) => copies))}`,
          ],
          ["Invalidations", rate(overNodes(now, (rates) => rates.near_invalidations)), "copies recalled"],
          ["Slow clients", count(sum(trackers, (each) => each.slow_clients)), "times since the nodes started"],
        ]}
      />
      {trackers.some((each) => each.slow_clients > 0) && <SlowClients />}
    </Card>
  );
}

function SlowClients(): VNode {
  const { members } = useView();
  const read = async ({ id, feed }: Member): Promise<SlowClient[]> => {
    if (!feed?.figures?.near_cache?.slow_clients) return [];
    // Ignore a node's error, so that the other nodes' names still appear.
    const statistics = await feed.caller.call("cache.loans", {}, POLL).catch(() => undefined);
    return statistics?.slow_clients.map((slow) => ({ ...slow, node: id })) ?? [];
  };
  return (
    <Loaded from={useReading(() => Promise.all(members.map(read)), [])}>
      {(lists) => (
        <Table
          rows={lists.flat().sort((a, b) => a.age_ms - b.age_ms)}
          columns={SLOW_COLUMNS}
          keyOf={({ node, client }) => `${node} ${client}`}
          empty="The names of slow clients need a token without grants."
        />
      )}
    </Loaded>
  );
}

function KeyExplorer({ place }: { place: Place }): VNode {
  const key = searchedName(place.q);
  return (
    <>
      <Card title="Hash ring" note="Each key's home tracks the nodes that have a copy" isHalf>
        <Ring cacheKey={key} />
      </Card>
      <Card
        title="One key across nodes"
        note="Looking neither loads nor changes it"
        tools={<Search label="Key" place={place} />}
        isHalf
      >
        {key === "" ? (
          <Empty>Type a key to see its value, its home and its copies.</Empty>
        ) : (
          <CachedKey cacheKey={key} />
        )}
      </Card>
    </>
  );
}

function stateBar({ cache }: Figures): VNode {
  return (
    <div class="bar">
      {STATES.map(([state]) => (
        <i key={state} class={`state-${state}`} style={{ flexGrow: cache.states[state] }} />
      ))}
    </div>
  );
}
