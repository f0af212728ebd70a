import type { VNode } from "preact";
import { useView } from "../data/hooks.ts";
import { quantile, sum, total } from "../data/rates.ts";
import { count, duration, percent, rate } from "../format.ts";
import { Card, Stats } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { ChartByNode, Latency, overNodes, requestsOf, Throughput } from "../pictures/traffic.tsx";

export function PerformancePage(): VNode {
  const { history, members } = useView();
  const now = history.at(-1);
  const recent = history.slice(-3).filter(({ nodes }) => nodes.size > 0);
  const routes = [...Map.groupBy(recent.flatMap(requestsOf), ({ route }) => route)].sort(([a], [b]) =>
    a.localeCompare(b),
  );
  return (
    <>
      <Stats
        items={[
          ["Requests", rate(overNodes(now, ({ requests }) => total(requests))), "on the nodes that answer"],
          [
            "Failures",
            rate(overNodes(now, ({ requests }) => sum(requests, ({ failed }) => failed))),
            "status 429 or 5xx",
          ],
          ["Disk syncs", rate(overNodes(now, ({ fsync }) => total([fsync]))), "one per batch of writes"],
          ["Connections", count(sum(members, ({ feed }) => feed?.figures?.connections ?? 0)), "including this page's"],
        ]}
      />
      <Throughput />
      <Latency />
      <ChartByNode
        title="Disk sync, p99"
        note="Every durable write waits for one"
        read={({ fsync }) => quantile([fsync], 0.99)}
        format={duration}
      />
      <ChartByNode
        title="Loop turn, p99"
        note="A long turn delays every request on its node"
        read={({ turns }) => quantile([turns], 0.99)}
        format={duration}
      />
      <ChartByNode title="CPU" note="100% is one core" read={({ cores }) => cores} format={percent} />
      <ChartByNode
        title="Memory"
        note="Resident set in MiB"
        read={(rates) => rates.resident_bytes / 2 ** 20}
        format={count}
      />
      <Card
        title="Operations"
        note="About the last ten seconds. Long polls and requests that queued for a lock are marked as waiting."
      >
        <Table
          rows={routes}
          keyOf={([route]) => route}
          empty="No requests yet. Try: mufakat bench queue"
          columns={[
            ["Operation", ([route]) => route],
            ["Requests", ([, samples]) => rate(total(samples) / recent.length), "end"],
            ["Failures", ([, samples]) => rate(sum(samples, ({ failed }) => failed) / recent.length), "end"],
            ["p50", ([, samples]) => duration(quantile(samples, 0.5)), "end"],
            ["p99", ([, samples]) => duration(quantile(samples, 0.99)), "end"],
          ]}
        />
      </Card>
    </>
  );
}
