import { describe, expect, test } from "bun:test";
import type { LeaseGrant, LeaseRequest } from "../../../../src/node/engine/cache/cache-leases.ts";
import { type ControlGroup, RosterKeeper } from "../../../../src/node/engine/cache/roster-keeper.ts";
import { overAfterMs } from "../../../../src/core/cache/lease.ts";
import { decodeRosterEntry, emptyRoster, rosterAfter } from "../../../../src/core/control/roster.ts";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

const LEASE_MS = 1_000;
const ALL = [1, 2, 3];

/** The leader of three nodes. Its log commits at once unless the test holds it back. */
class Leader {
  nowMs = 0;
  roster = emptyRoster;
  readonly grants: { readonly to: number; readonly grant: LeaseGrant }[] = [];
  readonly raft = {
    role: "leader" as "leader" | "follower",
    term: 1,
    established: true,
    configuration: { voters: ALL, learners: [] },
    log: { lastIndex: 0, appliedIndex: 0 },
    propose: (_kind: string, payload: Uint8Array) => {
      this.raft.log.lastIndex++;
      this.uncommitted.push(payload);
      if (this.commits) this.commit();
      return "accepted" as const;
    },
  };
  commits = true;
  /** Read barriers that wait for the test to release them. */
  barriers: ((index: number | undefined) => void)[] = [];
  private readonly uncommitted: Uint8Array[] = [];
  private readonly keeper: RosterKeeper;
  private lastId = 0;

  constructor() {
    const group: ControlGroup = {
      raft: this.raft,
      machine: { featureLevel: BASE_LEVEL },
      readBarrier: (_nowMs, done) => void this.barriers.push(done),
    };
    this.keeper = new RosterKeeper(
      group,
      () => this.roster,
      (to, grant) => void this.grants.push({ to, grant }),
      LEASE_MS,
    );
  }

  commit(): void {
    for (const payload of this.uncommitted.splice(0)) {
      this.roster = rosterAfter(this.roster, decodeRosterEntry(payload));
      this.raft.log.appliedIndex++;
    }
  }

  get members(): number[] {
    return this.roster.members.map(({ node }) => node);
  }

  ask(node: number, request: Partial<LeaseRequest> = {}): void {
    const member = this.roster.members.find((each) => each.node === node)?.id ?? 0;
    const common = { id: ++this.lastId, identity: node, member, epoch: this.roster.epoch };
    this.keeper.onLeaseRequest(node, { ...common, intent: "staying", hears: ALL, ...request }, this.nowMs);
  }

  confirm(): void {
    for (const done of this.barriers.splice(0)) done(this.raft.log.appliedIndex);
  }

  /** Advances the clock in 10 ms ticks, while the `asking` nodes keep renewing their leases. */
  pass(ms: number, asking: readonly number[], request: Partial<LeaseRequest> = {}): void {
    for (let passed = 0; passed < ms; passed += 10) {
      this.nowMs += 10;
      if (passed % 200 === 0) for (const node of asking) this.ask(node, request);
      this.confirm();
      this.keeper.tick(this.nowMs);
    }
  }
}

function whole(): Leader {
  const leader = new Leader();
  leader.pass(300, ALL);
  expect(leader.members).toEqual(ALL);
  return leader;
}

describe("the leader of the control group", () => {
  test("admits nodes to the cache on request, and keeps renewing their leases", () => {
    const leader = whole();
    const { epoch } = leader.roster;
    leader.pass(5_000, ALL);
    expect(leader.roster.epoch).toBe(epoch);
    expect(leader.grants.filter(({ to }) => to === 3).length).toBeGreaterThan(20);
  });

  test("excludes a silent member, but only after its lease has expired on every clock (rule C2)", () => {
    const leader = whole();
    leader.pass(400, ALL);
    const { to, grant } = leader.grants.findLast((each) => each.to === 3)!;
    expect([to, grant.member]).toEqual([3, leader.roster.members[2]!.id]);
    leader.pass(overAfterMs(LEASE_MS) - 200, [1, 2]);
    expect(leader.members).toEqual(ALL);
    leader.pass(400, [1, 2]);
    expect(leader.members).toEqual([1, 2]);
  });

  // Rule C2.
  test("grants a lease only after a majority has confirmed its leadership in the same term", () => {
    const leader = whole();
    leader.grants.length = 0;
    leader.ask(2);
    expect(leader.grants).toEqual([]);
    leader.raft.term = 2;
    leader.confirm();
    expect(leader.grants).toEqual([]);
    leader.ask(2);
    leader.raft.role = "follower";
    leader.confirm();
    expect(leader.grants).toEqual([]);
  });

  // Rule C2.
  test("excludes no member early in its term, when an earlier leader's leases may be alive", () => {
    const leader = whole();
    leader.pass(1_000, [1, 2]);
    leader.raft.term = 2;
    leader.pass(overAfterMs(LEASE_MS) - 20, [1, 2]);
    expect(leader.members).toEqual(ALL);
    leader.pass(60, [1, 2]);
    expect(leader.members).toEqual([1, 2]);
  });

  // Rule C2.
  test("grants no lease to a member whose exclusion is in its log, committed or not", () => {
    const leader = whole();
    leader.commits = false;
    leader.pass(1_400, [1, 2]);
    expect(leader.members).toEqual(ALL);
    leader.grants.length = 0;
    leader.pass(400, ALL);
    expect(leader.grants.map(({ to }) => to)).not.toContain(3);
  });

  test("does not count a pause or a clock jump towards lease expiry", () => {
    const leader = whole();
    leader.pass(100, ALL);
    leader.nowMs += 60_000;
    leader.pass(500, [1, 2]);
    expect(leader.members).toEqual(ALL);
  });

  test("excludes one of two partitioned members, and readmits it when the partition heals", () => {
    const leader = whole();
    for (let ms = 0; ms < 3_000; ms += 200) {
      leader.ask(2, { hears: [1, 2] });
      leader.pass(200, [1, 3]);
    }
    expect(leader.members).toEqual([1, 2]);
    leader.pass(1_000, [1, 2]);
    leader.ask(3, { identity: 33, member: 0 });
    leader.pass(100, [1, 2]);
    expect(leader.members).toEqual(ALL);
  });

  test("removes a member as soon as it has handed off its lines", () => {
    const leader = whole();
    leader.ask(2, { intent: "leaving" });
    leader.pass(20, []);
    expect(leader.roster.members.find(({ node }) => node === 2)?.isLeaving).toBe(true);
    leader.ask(2, { intent: "gone" });
    leader.pass(20, []);
    expect(leader.members).toEqual([1, 3]);
  });
});
