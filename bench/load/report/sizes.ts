import { type Circumstances, circumstancesText } from "./circumstances.ts";
import { figure, table } from "./markdown.ts";

/** The resources that one node uses in a given state. */
export interface Size {
  readonly state: string;
  readonly memoryMiB: number;
  readonly diskMiB: number;
  readonly restartSeconds?: number;
  /** A further figure, with its unit. */
  readonly note?: string;
}

export interface Sizes extends Circumstances {
  readonly sizes: readonly Size[];
}

export function sizesText(results: Sizes): string {
  const head = [
    "state (3 nodes unless noted)",
    "memory per node, MiB",
    "disk per node, MiB",
    "restart of all, s",
    "also",
  ];
  const lines = results.sizes.map(({ state, memoryMiB, diskMiB, restartSeconds, note }) => [
    state,
    figure(memoryMiB),
    figure(diskMiB),
    figure(restartSeconds, 1),
    note ?? "",
  ]);
  return `${circumstancesText(results)}\n\n${table(head, lines)}`;
}
