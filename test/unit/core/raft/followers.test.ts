import { describe, expect, test } from "bun:test";
import { Configurations } from "../../../../src/core/raft/configuration.ts";
import { Followers } from "../../../../src/core/raft/followers.ts";
import type { Progress } from "../../../../src/core/raft/progress.ts";

const matchIndexOf = (progress: Progress): number => progress.matchIndex;

/** Replica 1 leads; `held` gives each follower's match index. */
function followersOf(voters: number[], learners: number[], held: Readonly<Record<number, number>>): Followers {
  const followers = new Followers(1, { voters, learners }, 1);
  for (const [replica, progress] of followers.entries()) {
    progress.matchIndex = held[replica] ?? 0;
    progress.active = false;
  }
  return followers;
}

describe("the leader's quorum", () => {
  test("excludes learners", () => {
    expect(followersOf([1, 2, 3], [4, 5], { 2: 5, 3: 3, 4: 9, 5: 9 }).reached(9, matchIndexOf)).toBe(5);
  });

  test("excludes a leader that is not a voter (rule R5)", () => {
    expect(followersOf([2, 3], [], { 2: 5, 3: 3 }).reached(9, matchIndexOf)).toBe(3);
    expect(followersOf([2, 3, 4], [1], { 2: 5, 3: 4, 4: 1 }).reached(9, matchIndexOf)).toBe(4);
  });

  test.each([
    [[1, 2, 3], [], [2], true],
    [[1, 2, 3], [4], [4], false],
    [[2, 3], [], [2], false],
    [[2, 3], [], [2, 3], true],
    [[2], [1], [2], true],
    [[1], [2], [], true],
  ])("of voters %j and learners %j, with replies from %j, is active: %p", (voters, learners, heard, expected) => {
    const followers = followersOf(voters, learners, {});
    for (const replica of heard) followers.get(replica)!.active = true;
    expect(followers.heardMajority()).toBe(expected);
    // The check resets every follower's activity.
    for (const progress of followers.progresses()) expect(progress.active).toBe(false);
  });

  test("keeps the progress of remaining replicas and drops removed ones on reconfiguration", () => {
    const followers = followersOf([1, 2, 3], [], { 2: 5, 3: 3 });
    followers.reconfigure({ voters: [1, 2], learners: [4] }, 8);
    expect(followers.reached(9, matchIndexOf)).toBe(5);
    expect(followers.get(3)).toBeUndefined();
    expect([followers.get(2)?.matchIndex, followers.get(4)?.nextIndex]).toEqual([5, 8]);
    expect([followers.voter(2) !== undefined, followers.voter(4)]).toEqual([true, undefined]);
  });
});

describe("the configurations of a log", () => {
  const three = { voters: [1, 2, 3], learners: [] };
  const four = { voters: [1, 2, 3, 4], learners: [] };

  test("are known for every index from the log's start", () => {
    const configurations = new Configurations({ index: 0, configuration: three }, [{ index: 5, configuration: four }]);
    expect([4, 5, 9].map((index) => configurations.at(index))).toEqual([three, four, four]);
    configurations.compactTo(7);
    configurations.append(9, three);
    expect([7, 8, 9].map((index) => configurations.at(index))).toEqual([four, four, three]);
    configurations.truncate(9);
    configurations.truncate(1);
    expect(configurations.current).toEqual({ index: 5, configuration: four });
  });

  test("start with the snapshot's, even if the log has older ones", () => {
    const configurations = new Configurations({ index: 7, configuration: four }, [{ index: 5, configuration: three }]);
    configurations.begin(three);
    expect(configurations.current).toEqual({ index: 7, configuration: four });
  });
});
