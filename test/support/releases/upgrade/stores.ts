/** The last release has no stores, so a cluster must refuse them for as long as it can be rolled back. */
import { expect } from "bun:test";
import { type Cluster, connect, MufakatError } from "../../../../src/library/client/index.ts";
import type { ProcessCluster } from "../../cluster/process-cluster.ts";
import { eventually } from "../../eventually.ts";
import { currentLibrary } from "../clients.ts";
import { through } from "./handles.ts";
import { DEADLINE_MS } from "./load.ts";

const STORE = "upgraded";
/** A client repeats a refused call for this long, because the level may rise at any moment. */
const CALL_MS = 8_000;

const calls: Readonly<Record<string, (client: Cluster) => Promise<unknown>>> = {
  set: (client) => client.store(STORE).set("refused", 1),
  get: (client) => client.store(STORE).get("refused"),
  listen: (client) => client.store(STORE).listen(() => {}),
  commit: (client) => client.store(STORE).transaction().increment("refused", 1).commit(),
};

/** Checks that each node refuses each kind of call definitely, with a message that asks for the upgrade. */
export async function expectStoresRefused(cluster: ProcessCluster): Promise<void> {
  const refusal = { code: "feature_level", outcome: "definite", message: expect.stringContaining("upgrade") };
  const refusals = cluster.ids.flatMap((id) =>
    Object.entries(calls).map(async ([name, call]) => {
      await using client = connect(cluster.url(id), { ...cluster.credentials, discover: false, timeoutMs: CALL_MS });
      const what = `${name} through ${id}`;
      // On a busy machine, the deadline can fall into the client's last attempt, whose outcome is then unknown.
      const attempt = async () => {
        const result = await call(client).catch((error: unknown) => error);
        return !(result instanceof MufakatError && result.code === "outcome_unknown") && { result };
      };
      const { result } = await eventually(attempt, { deadlineMs: DEADLINE_MS, what });
      expect(result, what).toMatchObject(refusal);
    }),
  );
  await Promise.all(refusals);
}

/** Checks that stores work, and that no refused write has taken effect. */
export function expectStoresWork(cluster: ProcessCluster): Promise<void> {
  return through(cluster, currentLibrary, async (client) => {
    const store = client.store(STORE);
    const { values } = await store.listen(() => {});
    await store.set("accepted", 1);
    await eventually(() => values.has("accepted"), { deadlineMs: DEADLINE_MS, what: "the listener's change" });
    expect(Object.fromEntries(values)).toEqual({ accepted: 1 });
  });
}
