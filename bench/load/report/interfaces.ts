import type { Result, Turn } from "../rounds/rounds.ts";
import { median } from "../rounds/summary.ts";
import { type Circumstances, circumstancesText } from "./circumstances.ts";
import { figure, table } from "./markdown.ts";

/** What one operation takes, in µs. With several callers, `time` is the inverse of their joint rate. */
export interface Cost {
  readonly time: number;
  readonly client: number;
  readonly servers: number;
}

/** A cost, or the reason why there is none. */
export type Measured = Cost | string;

export interface InterfaceRow {
  readonly feature: string;
  readonly operation: string;
  readonly via: string;
  readonly input: string;
  readonly peerName?: string | undefined;
  readonly guarantee?: string | undefined;
  readonly ours: Measured;
  readonly peer?: Measured | undefined;
  /** The other checkout's. */
  readonly before?: Measured | undefined;
}

export interface Interfaces extends Circumstances {
  readonly rows: readonly InterfaceRow[];
}

/** CPU times divide the totals, because a median would leave out the work that comes in bursts. */
export function costOf({ turns, failure }: Pick<Result, "turns" | "failure">): Measured {
  if (failure !== undefined) return `failed: ${failure}`;
  const total = (read: (turn: Turn) => number | undefined): number =>
    turns.reduce((sum, turn) => sum + (read(turn) ?? 0), 0);
  const operations = total((turn) => turn.operations);
  return {
    time: 1e6 / median(turns.map(({ value }) => value)),
    client: (1e6 * total((turn) => turn.clientCpuSeconds)) / operations,
    servers: (1e6 * total((turn) => turn.cpuSeconds)) / operations,
  };
}

/** The larger of the ratio of the times and that of all CPU time. */
export function gapOf(ours: Measured | undefined, peer: Measured | undefined): number | undefined {
  if (typeof ours !== "object" || typeof peer !== "object") return undefined;
  const peerCpu = peer.client + peer.servers;
  return Math.max(ours.time / peer.time, peerCpu > 0 ? (ours.client + ours.servers) / peerCpu : 0);
}

const short = (value: number): string => figure(value, value < 10 ? 1 : 0);
const times = (ratio: number | undefined): string => (ratio === undefined ? "" : `${short(ratio)}×`);

function costText({ before, ours, peer }: InterfaceRow, part: keyof Cost): string {
  const [old, own, other] = [before, ours, peer].map((cost) => (typeof cost === "object" ? cost[part] : undefined));
  if (own === undefined && other === undefined) return "";
  const text = (value: number | undefined): string => (value === undefined ? "–" : short(value));
  const ratio = own !== undefined && other ? ` (${times(own / other)})` : "";
  return `${old === undefined ? "" : `${text(old)} → `}${text(own)} / ${text(other)}${ratio}`;
}

function reasonsText({ before, ours, peer }: InterfaceRow): string {
  const sides = Object.entries({ before, mufakat: ours, peer });
  const reasons = sides.flatMap(([side, cost]) => (typeof cost === "string" ? `${side}: ${cost}` : []));
  return reasons.join("; ").replaceAll("|", "\\|");
}

/** The worst row comes first, and the rows without a ratio last. */
export function interfacesText(results: Interfaces): string {
  const gap = ({ ours, peer }: InterfaceRow): number | undefined => gapOf(ours, peer);
  const rows = results.rows.toSorted((a, b) => (gap(b) ?? 0) - (gap(a) ?? 0));
  const hasBefore = rows.some(({ before }) => before !== undefined);
  const columns: Record<string, (row: InterfaceRow) => string> = {
    ratio: (row) => times(gap(row)),
    ...(hasBefore && { before: ({ before, peer }: InterfaceRow) => times(gapOf(before, peer)) }),
    operation: ({ feature, operation }) => `${feature}: ${operation}`,
    interface: ({ via }) => via,
    input: ({ input }) => input,
    time: (row) => costText(row, "time"),
    "client's CPU": (row) => costText(row, "client"),
    "servers' CPU": (row) => costText(row, "servers"),
    peer: ({ peerName = "" }) => peerName,
    "same guarantee": ({ guarantee = "" }) => guarantee,
    "not measured": reasonsText,
  };
  return [
    circumstancesText(results),
    `Figures are µs for each operation, as ${hasBefore ? "before → " : ""}mufakat / peer. ` +
      "`ratio` is the larger of the ratio of the times and that of all CPU time, so above 1 the peer is better.",
    table(
      Object.keys(columns),
      rows.map((row) => Object.values(columns).map((cell) => cell(row))),
    ),
  ].join("\n\n");
}
