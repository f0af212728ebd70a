import type { VNode } from "preact";
import { useView } from "../data/hooks.ts";
import type { Member } from "../data/live.ts";
import { plural, shortName } from "../format.ts";
import { NODE_STATES } from "../parts/layout.tsx";
import { onCircle } from "./circle.ts";

/** The nodes, their links, and what each node leads. */
export function Topology(): VNode {
  const {
    members,
    groups: [control, ...shards],
  } = useView();
  const { length } = members;
  const place = (at: number): string => {
    const [x, y] = onCircle((at - (length % 2 === 0 ? 0.5 : 0)) / length, length === 1 ? 0 : length > 4 ? 100 : 108);
    return `${x * 1.35} ${y + (length === 3 ? 27 : 0)}`;
  };
  const roleOf = ({ id, state, facts }: Member): string =>
    id === control?.leader
      ? "Leader"
      : state !== "up"
        ? NODE_STATES[state][0]
        : facts.role === "voter"
          ? "Follower"
          : facts.role;
  return (
    <svg
      class="picture"
      viewBox="-190 -146 380 292"
      role="img"
      aria-label={members.map((member) => `${member.id}: ${roleOf(member)}`).join(", ")}
    >
      {members.flatMap((a, from) =>
        members
          .slice(0, from)
          .map((b, to) => (
            <path key={`${from} ${to}`} class={`link ${linkState(a, b)}`} d={`M${place(from)}L${place(to)}`} />
          )),
      )}
      {members.map((member, at) => (
        <g
          key={member.id}
          class={`node hue-${at} ${member.state} ${member.id === control?.leader ? "leader" : ""}`}
          transform={`translate(${place(at)}) scale(${length > 4 ? 0.8 : 1})`}
        >
          <circle class="halo" r={54} />
          <circle r={46} />
          <text class="strong" y={-10}>
            {shortName(member.id, 10)}
          </text>
          <text y={7}>{roleOf(member)}</text>
          {member.state !== "gone" && shards.length > 0 && (
            <text y={23}>{plural(shards.filter(({ leader }) => leader === member.id).length, "shard")}</text>
          )}
        </g>
      ))}
    </svg>
  );
}

function linkState(a: Member, b: Member): "whole" | "broken" | "unknown" {
  const sees = (from: Member, to: Member): boolean | undefined =>
    from.feed?.figures?.cluster.members.find(({ node_id }) => node_id === to.id)?.connected;
  const reports = [sees(a, b), sees(b, a)];
  return reports.includes(false) ? "broken" : reports.includes(true) ? "whole" : "unknown";
}
