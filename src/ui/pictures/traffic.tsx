import type { VNode } from "preact";
import type { Rates, RouteCounts } from "../../core/kernel/rates.ts";
import { useView } from "../data/hooks.ts";
import { quantile, sum, total, withoutWaits } from "../data/rates.ts";
import type { Moment } from "../data/track.ts";
import { duration, rate } from "../format.ts";
import { Chart, type ChartProps, type Series } from "./chart.tsx";

export function requestsOf(moment: Moment | undefined): RouteCounts[] {
  return [...(moment?.nodes.values() ?? [])].flatMap(({ requests }) => requests);
}

/** Sums over the nodes that answered. Null if none did. */
export function overNodes(moment: Moment | undefined, read: (rates: Rates) => number): number | null {
  return moment === undefined || moment.nodes.size === 0 ? null : sum(moment.nodes.values(), read);
}

export function latencyOf(moment: Moment | undefined, part: number, only?: string): number | null {
  return quantile(
    withoutWaits(requestsOf(moment)).filter(({ subsystem }) => subsystem === (only ?? subsystem)),
    part,
  );
}

const LABELS: Readonly<Record<RouteCounts["subsystem"], string>> = {
  queues: "Queues",
  jobs: "Jobs",
  topics: "Topics",
  stores: "Stores",
  locks: "Locks",
  cache: "Cache",
  ledger: "Ledger",
  "rate-limits": "Rate limits",
};

export function Throughput(): VNode {
  const series = Object.entries(LABELS).map(([charted, label]): Series<Moment> => [
    label,
    (moment) => overNodes(moment, ({ requests }) => total(requests.filter(({ subsystem }) => subsystem === charted))),
  ]);
  return (
    <ChartOfAllNodes title="Throughput" note="Requests per second; a batch counts once" series={series} format={rate} />
  );
}

export function Latency({ subsystem }: { subsystem?: string }): VNode {
  const series = [50, 90, 99].map((rank): Series<Moment> => [
    `p${rank}`,
    (moment) => latencyOf(moment, rank / 100, subsystem),
  ]);
  return (
    <ChartOfAllNodes
      title="Latency"
      note="Inside the nodes, without waits; logarithmic scale"
      series={series}
      format={duration}
      isLogarithmic
    />
  );
}

/** A chart of the whole cluster, which hatches the times at which a member's figures are missing. */
function ChartOfAllNodes(props: Omit<ChartProps<Moment>, "points">): VNode {
  const { members, history } = useView();
  const lacks = ({ nodes }: Moment): string[] => members.flatMap(({ id }) => (nodes.has(id) ? [] : id));
  return <Chart {...props} points={history} lacks={lacks} />;
}

export function ChartByNode({
  read,
  ...rest
}: Omit<ChartProps<Moment>, "points" | "series"> & { read: (rates: Rates) => number | null }): VNode {
  const { members, history } = useView();
  const series = members.map(({ id }): Series<Moment> => [
    id,
    ({ nodes }) => {
      const rates = nodes.get(id);
      return rates && read(rates);
    },
  ]);
  return <Chart {...rest} points={history} series={series} />;
}
