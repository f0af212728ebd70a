import { describe, expect, test } from "bun:test";
import type { ExitRecord, FaultRecord, ViewRecord } from "../../torture/history.ts";
import type { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { areWhole, lackingIn, Members } from "../../torture/members.ts";
import { broken } from "./records.ts";

function fault(fromMs: number, toMs: number, said: Partial<FaultRecord>): FaultRecord {
  return { type: "fault", n: 0, fault: "wipe", nodes: [], from_us: fromMs * 1_000, to_us: toMs * 1_000, ...said };
}

function exit(atMs: number, node: string, code: number): ExitRecord {
  return { type: "exit", n: 0, node, code, at_us: atMs * 1_000 };
}

function follows(atMs: number, node: string, term: number): ViewRecord {
  const times = { from_us: atMs * 1_000, to_us: (atMs + 1) * 1_000 };
  return { type: "view", n: 0, node, role: "follower", term, leader: null, ...times };
}

describe("a node's own exit", () => {
  const removal = fault(1_000, 5_000, { may_end: ["node2"] });

  test("is allowed if it was removed or must not start", () => {
    expect(broken(exit(3_000, "node2", 78), removal)).toEqual([]);
  });

  test("is a violation on another node, at another time or with another code", () => {
    for (const other of [exit(3_000, "node1", 78), exit(9_000, "node2", 78), exit(3_000, "node2", 1)]) {
      expect(broken(other, removal)).toEqual(["nodes stay up"]);
    }
  });
});

describe("the term of a node", () => {
  const renewal = fault(1_000, 5_000, { renewed: ["node2"] });

  test("may restart when its data is wiped", () => {
    expect(broken(follows(500, "node2", 7), follows(4_000, "node2", 1), renewal)).toEqual([]);
  });

  test("must not fall on another node, or before or after the wipe", () => {
    expect(broken(follows(500, "node1", 7), follows(4_000, "node1", 1), renewal)).toEqual(["terms never fall"]);
    expect(broken(follows(500, "node2", 7), follows(800, "node2", 1), renewal)).toEqual(["terms never fall"]);
    expect(broken(follows(6_000, "node2", 7), follows(7_000, "node2", 1), renewal)).toEqual(["terms never fall"]);
  });
});

describe("full replication", () => {
  const group = (number: number, leader: string, voters: readonly string[], applied: number, committed = applied) => {
    return { group: number, leader, voters, commit_index: committed, applied_index: applied };
  };
  const [all, two] = [
    ["a", "b", "c"],
    ["a", "b"],
  ];
  const nodes = (third: ReturnType<typeof group>, voters = all) => {
    const shard = group(1, "b", voters, 7);
    const control = group(0, "a", all, 5);
    return new Map([
      ["a", [control, shard]],
      ["b", [control, shard]],
      ["c", [control, third]],
    ]);
  };

  test("holds when each group has three voters with every committed entry", () => {
    expect(areWhole(nodes(group(1, "b", all, 7)), new Map())).toBe(true);
    expect(areWhole(nodes(group(1, "b", all, 6)), new Map())).toBe(false);
    expect(areWhole(nodes(group(1, "b", all, 6)), new Map([[1, 6]]))).toBe(true);
  });

  test("does not hold if no node answers", () => {
    expect(areWhole(new Map(all.map((id) => [id, []])), new Map())).toBe(false);
  });

  test("does not hold while a shard is adding a node or its leader has not learned the commit index", () => {
    expect(areWhole(nodes(group(1, "b", two, 7), two), new Map())).toBe(false);
    const fresh = group(1, "b", all, 7, 0);
    expect(areWhole(new Map(all.map((id) => [id, [fresh]])), new Map())).toBe(false);
  });
});

describe("the next data loss", () => {
  const group = (number: number, leader: string | null, more = {}) => {
    return { group: number, leader, voters: ["a", "b", "c"], commit_index: 5, applied_index: 5, ...more };
  };
  const answers = (...groups: ReturnType<typeof group>[]) => new Map(["a", "b", "c"].map((node) => [node, groups]));

  test("is allowed when each group's leader reports all its replicas complete", () => {
    const whole = { in_sync: ["a", "b", "c"], replicas_wanted: 3 };
    expect(lackingIn(answers(group(0, "a", whole), group(1, "b", whole)))).toEqual([]);
    expect(lackingIn(answers(group(0, "a", whole), group(1, "b", { ...whole, in_sync: ["b"] })))).toEqual([
      "group 1 is whole on 1 of 3 nodes",
    ]);
  });

  test("is not allowed while a group has no leader or a node does not answer", () => {
    const control = group(0, "a", { in_sync: ["a", "b", "c"] });
    expect(lackingIn(answers(control, group(4, null)))).toEqual(["group 4 has no leader"]);
    expect(lackingIn(new Map([...answers(control), ["c", []]]))).toEqual(["c does not answer"]);
  });
});

test("full replication is still checked after the fault phase has ended", async () => {
  const groups = [
    { group: 0, leader: "node1", voters: ["node1"], in_sync: ["node1"], commit_index: 1, applied_index: 1 },
  ];
  using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => Response.json({ members: [], groups }) });
  const cluster = { url: () => `http://127.0.0.1:${server.port}`, ids: ["node1"] } as unknown as ProcessCluster;
  const members = new Members(cluster, ["node1"], () => {}, AbortSignal.abort());
  expect(await members.lacks()).toBe("the time for faults is over");
  expect(await members.lacks({ deadlineMs: 5_000 })).toBeUndefined();
});
