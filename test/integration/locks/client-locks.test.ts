import { afterAll, beforeAll, expect, test } from "bun:test";
import { connect, MufakatError } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { has } from "../../support/needs.ts";

const TRANSPORTS = ["http", "connection"] as const;
const FAULTS: NodeJS.Signals[] = has("posix") ? ["SIGSTOP", "SIGKILL"] : ["SIGKILL"];
const TTL_MS = 8_000;

let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
});
afterAll(() => nodes[Symbol.asyncDispose]());

test.if(has("posix"))("a lease that cannot be renewed ends with lock_lost", async () => {
  for (const transport of TRANSPORTS) {
    await using cluster = connect(nodes.url(await nodes.leader()), { transport });
    const run = cluster.withLock(
      transport,
      async ({ signal }) => {
        for (const id of nodes.ids) nodes.signal(id, "SIGSTOP");
        await new Promise((resolve) => signal.addEventListener("abort", resolve));
        for (const id of nodes.ids) nodes.signal(id, "SIGCONT");
      },
      { ttlMs: 1_500 },
    );
    const error = await run.catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(MufakatError);
    expect(error).toMatchObject({ code: "lock_lost", outcome: "unknown" });
  }
});

test.each(FAULTS)("a holder keeps its lock and token after %s of its node", async (fault) => {
  const leader = await nodes.leader();
  await using stack = new AsyncDisposableStack();
  const observer = stack.use(
    connect(
      nodes.others(leader).map((id) => nodes.url(id)),
      { discover: false },
    ),
  );
  const holders = await Promise.all(
    TRANSPORTS.map(async (transport) => {
      const cluster = stack.use(connect(nodes.url(leader), { transport }));
      const lock = await cluster.lock(fault + transport, { ttlMs: TTL_MS });
      const election = cluster.election(lock.name);
      const leaders = election.leaders();
      await leaders.next();
      return { lock, successor: election.campaign("next"), change: leaders.next() };
    }),
  );
  if (fault === "SIGKILL") await nodes.kill(leader);
  else {
    nodes.signal(leader, fault);
    stack.defer(() => nodes.signal(leader, "SIGCONT"));
  }
  for (const { lock, successor, change } of holders) {
    const state = await eventually(
      async () => {
        const seen = await observer.call("locks.inspect", { lock_name: lock.name });
        return seen.holders[0]!.held_for_ms > TTL_MS && seen.queue.length === 1 && seen;
      },
      { what: "the hold outlives its first lease", intervalMs: 250 },
    );
    expect(state).toMatchObject({ owners: [lock.owner], fencing_token: lock.fencingToken });
    expect(await lock.release()).toBe(true);
    expect((await change).value).toEqual({ value: "next", fencingToken: (await successor).fencingToken });
  }
});
