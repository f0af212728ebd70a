import { expect, test } from "bun:test";
import { systemClock } from "../../../../src/library/client/clock.ts";
import { closedError } from "../../../../src/library/client/errors.ts";
import { Nodes } from "../../../../src/library/client/nodes.ts";
import type { Link } from "../../../../src/library/client/transport.ts";
import type { NodeStatus } from "../../../../src/node/server/plumbing/groups/control-group.ts";
import { incarnationsOf } from "../../../../src/node/server/plumbing/groups/incarnations.ts";

type Member = Pick<NodeStatus["members"][number], "replica" | "incarnation" | "role">;

/** Connects a client once for each list of members. @returns how often it found the cluster replaced */
async function replacementsOver(...lists: readonly (readonly Member[])[]): Promise<number> {
  let replacements = 0;
  let link: Link;
  const options = { urls: ["http://node1"], clock: systemClock, followLeaders: false, transport: async () => link };
  const nodes = new Nodes(options, () => replacements++);
  for (const members of lists) {
    const incarnations = incarnationsOf({ members } as NodeStatus);
    const view = {
      cluster_id: "c",
      node_id: "node1",
      members: [],
      groups: [{ leader: "node1", term: 1 }],
      incarnations,
    };
    link = { view, send: () => () => {}, close() {} };
    (await nodes.connect()).drop(closedError());
  }
  return replacements;
}

const initialMember: Member = { replica: 1, incarnation: "first", role: "voter" };

test("a client takes an initial member's new incarnation for a recreated cluster", async () => {
  expect(await replacementsOver([initialMember], [{ ...initialMember, incarnation: "second" }])).toBe(1);
});

test("a client keeps its locks when a join is rolled back and another node gets the same replica id", async () => {
  const joining = (incarnation: string): Member[] => [initialMember, { replica: 2, incarnation, role: "learner" }];
  expect(await replacementsOver(joining("rolled back"), joining("next"))).toBe(0);
});
