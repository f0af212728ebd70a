import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { HashRing } from "../../core/ring/hash-ring.ts";
import { hash64 } from "../../core/ring/hash64.ts";
import { useView } from "../data/hooks.ts";
import { count, percent, shortName } from "../format.ts";
import { Empty, hueOf } from "../parts/layout.tsx";
import { onCircle } from "./circle.ts";

const HASHES = 2 ** 53;
/** The number of points at which the picture samples the hash ring, which has more arcs than a screen can show. */
const SPOKES = 180;

/** The cache's hash ring, computed by the code that the nodes use. Marks one key's position and its home node. */
export function Ring({ cacheKey }: { cacheKey: string }): VNode {
  const { members, figures } = useView();
  const { replicas, virtual_nodes: points } = figures.cache_ring;
  const ring = useMemo(
    () =>
      replicas.length === 0
        ? undefined
        : new HashRing(
            replicas.map((id) => ({ id: String(id), weight: 1 })),
            points,
          ),
    [replicas.join(), points],
  );
  if (ring === undefined) return <Empty>The cache has no members yet.</Empty>;
  const nameOf = (replica: string): string =>
    members.find(({ facts }) => String(facts.replica) === replica)?.id ?? `replica ${replica}`;
  const turns = Array.from({ length: SPOKES }, (_, at) => at / SPOKES);
  const home = cacheKey === "" ? undefined : nameOf(ring.owner(cacheKey));
  const turn = hash64(cacheKey) / HASHES;
  const [x, y] = onCircle(turn, 131);
  return (
    <>
      <svg
        class="picture"
        viewBox="-190 -140 380 280"
        role="img"
        aria-label={home === undefined ? "The hash ring. Each node's share follows." : `The key's home is ${home}.`}
      >
        {ring.members.map(({ id }) => (
          <path
            key={id}
            class={`spokes ${hueOf(members, nameOf(id))}`}
            d={turns
              .filter((at) => ring.ownerOf(at * HASHES) === id)
              .map((at) => spoke(at, 98, 118))
              .join("")}
          />
        ))}
        {home !== undefined && (
          <g class={`pin ${hueOf(members, home)}`}>
            <path d={spoke(turn, 72, 131)} />
            <circle cx={x} cy={y} r={7} />
          </g>
        )}
        <text class="figure">{home === undefined ? count(points * replicas.length) : shortName(home, 10)}</text>
        <text y={20}>{home === undefined ? "virtual nodes" : "is the key's home"}</text>
      </svg>
      <ul class="legend">
        {[...ring.fractions()].map(([id, fraction]) => (
          <li key={id} class={`key ${hueOf(members, nameOf(id))}`}>
            {nameOf(id)} <b>{percent(fraction)}</b>
          </li>
        ))}
      </ul>
    </>
  );
}

function spoke(turn: number, inner: number, outer: number): string {
  return `M${onCircle(turn, inner).join(" ")}L${onCircle(turn, outer).join(" ")}`;
}
