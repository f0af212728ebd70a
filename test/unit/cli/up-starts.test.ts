import { describe, expect, test } from "bun:test";
import { nodeStarts } from "../../../src/cli/commands/up/plan.ts";
import type { SurveyedData } from "../../../src/node/server/assembly/startup/data-survey.ts";

const THREE = ["node1", "node2", "node3"];
const of = (met: readonly string[]): SurveyedData => ({ initialMembers: THREE, isOld: false, met });

function starts(data: Readonly<Record<string, SurveyedData | undefined>>): Record<string, string> {
  const startOf = nodeStarts(new Map(Object.entries(data)));
  return Object.fromEntries(Object.keys(data).map((id) => [id, startOf(id).type]));
}

describe("a node of `up`", () => {
  test("is an initial member when no node has data", () => {
    const startOf = nodeStarts(new Map(THREE.map((id) => [id, undefined])));
    for (const id of THREE) expect(startOf(id)).toEqual({ type: "initial", initialMembers: THREE });
  });

  test("resumes if it has data, and otherwise joins", () => {
    const met = of(["node1", "node2", "node3"]);
    const grown = { node1: met, node2: met, node3: met, node4: undefined, node5: undefined };
    expect(starts(grown)).toEqual({ node1: "resume", node2: "resume", node3: "resume", node4: "join", node5: "join" });
  });

  test("joins when its data was wiped, though it was an initial member", () => {
    expect(starts({ node1: undefined, node2: of(["node1", "node3"]), node3: of([]) })).toMatchObject({ node1: "join" });
  });

  test("is still an initial member if the first start was interrupted before any peer met it", () => {
    expect(starts({ node1: of([]), node2: undefined, node3: undefined })).toMatchObject({ node2: "initial" });
    expect(starts({ node1: of([]), node2: undefined })).toMatchObject({ node2: "join" });
  });

  test("joins if the cluster's data lists no initial members", () => {
    const joined = { initialMembers: undefined, isOld: false, met: [] };
    expect(starts({ node1: joined, node2: undefined })).toEqual({ node1: "resume", node2: "join" });
  });

  test("is given the initial members if an earlier release did not record them", () => {
    const old = { initialMembers: undefined, isOld: true, met: [] };
    expect(starts({ node1: old, node2: old })).toEqual({ node1: "initial", node2: "initial" });
  });
});
