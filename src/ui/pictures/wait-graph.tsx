import type { VNode } from "preact";
import type { Output } from "../../library/client/operations.ts";
import type { Claims } from "../../troubles/locks.ts";
import { clientOf, plural, visible } from "../format.ts";
import { Empty } from "../parts/layout.tsx";
import { layOutWaits } from "./wait-layout.ts";

const HEIGHT = 52;
const ROW = 76;
const MARGIN = 16;

/** The widths of a box and a column. On a phone they are narrower, so that two columns fit. */
function widths(): readonly [box: number, column: number] {
  return innerWidth <= 760 ? [144, 176] : [216, 296];
}

interface WaitGraphProps {
  readonly claims: readonly Claims[];
  readonly graph: Output<"locks.overview">["wait_for_graph"];
}

export function WaitGraph({ claims, graph }: WaitGraphProps): VNode {
  const { places, edges, omittedEdges } = layOutWaits(graph);
  if (edges.length === 0) return <Empty>No client waits for another.</Empty>;
  const [boxWidth, columnWidth] = widths();
  const corner = (owner: string): { x: number; y: number } => ({
    x: 1 + columnWidth * (places.get(owner)?.column ?? 0),
    y: MARGIN + ROW * (places.get(owner)?.row ?? 0),
  });
  const owners = [...places.keys()];
  const width = Math.max(...owners.map((owner) => corner(owner).x)) + boxWidth + 1;
  const height = Math.max(...owners.map((owner) => corner(owner).y)) + HEIGHT + MARGIN;
  const box = (owner: string): VNode => {
    const waits = Object.hasOwn(graph, owner);
    const names = claims
      .filter(({ queue, holders }) => (waits ? queue : holders).some((each) => each.owner === owner))
      .map(({ name }) => name)
      .join(", ");
    const doing = names === "" ? (waits ? "waits" : "blocks others") : `${waits ? "wants" : "holds"} ${names}`;
    return (
      <foreignObject key={owner} {...corner(owner)} width={boxWidth} height={HEIGHT}>
        <div class={`owner ${waits ? "warn" : "good"}`} title={visible(`${owner} ${doing}`)}>
          <b>
            <CutInMiddle text={clientOf(owner)} />
          </b>
          <span>
            <CutInMiddle text={doing} />
          </span>
        </div>
      </foreignObject>
    );
  };
  return (
    <>
      <div class="scroll" tabIndex={0}>
        <svg
          class="graph"
          width={width}
          height={height}
          role="img"
          aria-label={edges
            .map((edge) => edge.map((owner) => visible(clientOf(owner), 64)).join(" waits for "))
            .join(". ")}
        >
          {edges.map(([waiter, blocker], at) => (
            <path key={at} d={arrow(corner(waiter), corner(blocker))} />
          ))}
          {owners.map(box)}
        </svg>
      </div>
      {omittedEdges > 0 && <p class="muted">Not drawn: at least {plural(omittedEdges, "more wait")}.</p>}
    </>
  );
}

/** Truncates in the middle, because names often differ only at their end, as in a process id. */
export function CutInMiddle({ text }: { text: string }): VNode {
  const end = /.{0,8}$/su.exec(text)?.index;
  return (
    <>
      <bdi>{visible(text.slice(0, end))}</bdi>
      <bdi>{visible(text.slice(end))}</bdi>
    </>
  );
}

/** The SVG path of an arrow. An arrow that skips columns runs between two rows, to avoid the boxes. */
function arrow(from: { x: number; y: number }, to: { x: number; y: number }): string {
  const [boxWidth, columnWidth] = widths();
  const gap = columnWidth - boxWidth;
  const start = from.y + HEIGHT / 2;
  const end = to.y + HEIGHT / 2;
  const lane = from.y - (ROW - HEIGHT) / 2;
  const bend = (rise: number): string => `c${-gap / 2} 0 ${-gap / 2} ${rise} ${3 - gap} ${rise}`;
  const way =
    from.x - to.x === columnWidth
      ? bend(end - start)
      : `${bend(lane - start)}H${to.x + columnWidth}${bend(end - lane)}`;
  return `M${from.x} ${start}${way}m7 -5l-7 5l7 5`;
}
