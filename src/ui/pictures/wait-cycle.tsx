import type { VNode } from "preact";
import { describeCycle, type Wait } from "../../troubles/locks.ts";
import { linkTo } from "../data/place.ts";
import { visible } from "../format.ts";
import { CutInMiddle } from "./wait-graph.tsx";

const BOX = { x: 40, width: 260, height: 52 };
const ROW = 88;
const MARGIN = 28;

/** Draws the clients of a cycle one below the other. The last arrow leads back to the first. */
export function WaitCycle({ cycle }: { cycle: readonly Wait[] }): VNode {
  const middle = BOX.x + BOX.width / 2;
  const top = (at: number): number => MARGIN + ROW * at;
  const arrow = (at: number): string => {
    const start = `M${middle} ${top(at) + BOX.height}`;
    const way = at < cycle.length - 1 ? `V${top(at + 1) - 3}` : `v20H12V4H${middle}V${MARGIN - 3}`;
    return `${start}${way}m-5 -7l5 7l5 -7`;
  };
  return (
    <svg
      class="graph cycle"
      width={BOX.x + BOX.width + 1}
      height={top(cycle.length)}
      role="group"
      aria-label={visible(describeCycle(cycle))}
    >
      {cycle.map(({ waiter, lock }, at) => (
        <g key={waiter}>
          <path d={arrow(at)} />
          <foreignObject x={BOX.x} y={top(at)} width={BOX.width} height={BOX.height}>
            <div class="owner bad" title={visible(waiter)}>
              <b>
                <CutInMiddle text={waiter} />
              </b>
              <span>
                wants{" "}
                <a href={linkTo({ page: "locks", name: lock })}>
                  <CutInMiddle text={lock} />
                </a>
              </span>
            </div>
          </foreignObject>
        </g>
      ))}
    </svg>
  );
}
