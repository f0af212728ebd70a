import type * as App from "../../../routes/app.ts";
import type * as Run from "../../../src/node/server/plumbing/dispatch/run.ts";
import type * as Mover from "../../../src/node/server/features/queues/embedded/dead-letter-mover.ts";
import type * as Embedded from "../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import type * as Store from "../../../src/node/server/features/queues/operations/store.ts";
import type * as Open from "../../../src/node/server/features/sqs/open.ts";
import { localNonce } from "../queues/local-queues.ts";
import type * as Shard from "../queues/local-shard.ts";
import { importFrom, type Release } from "../releases/releases.ts";
import { postSqs } from "./sqs-requests.ts";

/** SQS over one in-process shard, whose time moves only with `pass`. It runs today's code unless a release is given. */
export async function localSqs({ release }: { release?: Release } = {}) {
  const load = <Module>(path: string): Promise<Module> =>
    release === undefined ? import(`../../../${path}`) : importFrom(release, path);
  const { createApp } = await load<typeof App>("routes/app.ts");
  const { createRun } = await load<typeof Run>("src/node/server/plumbing/dispatch/run.ts");
  const { EmbeddedQueues } = await load<typeof Embedded>("src/node/server/features/queues/embedded/embedded-queues.ts");
  const { queueStore } = await load<typeof Store>("src/node/server/features/queues/operations/store.ts");
  const { openSqs } = await load<typeof Open>("src/node/server/features/sqs/open.ts");
  const { LocalShard } = await load<typeof Shard>("test/support/queues/local-shard.ts");
  let nowMs = 1_000;
  let alarm: (() => void) | undefined;
  const clock: Shard.LeaseClock = { nowMs: () => nowMs, ringAt: (_, ring) => void (alarm = ring), stop() {} };
  const shards = [new LocalShard(1, clock)];
  const queues = new EmbeddedQueues({ shards, shardOf: () => 0, nonce: localNonce, wallMs: () => nowMs });
  const served = openSqs({ store: queueStore({ nodeId: "node1", queues }), clusterId: "test" });
  const app = createApp({ run: createRun([served]), sqs: served.credentials, allowedHosts: [] });
  return {
    queues,
    sqs: (action: string, input: object) =>
      postSqs(app, { "x-amz-target": `AmazonSQS.${action}` }, JSON.stringify(input)),
    /** Each `tick` of the mover carries dead letters to their dead-letter queues. */
    async createMover() {
      const { DeadLetterMover } = await load<typeof Mover>(
        "src/node/server/features/queues/embedded/dead-letter-mover.ts",
      );
      const parts = { backend: queues, wallMs: () => nowMs, hasRoom: () => true, admit() {} };
      return new DeadLetterMover(shards, parts, console);
    },
    pass: (ms: number): void => {
      nowMs += ms;
      alarm?.();
    },
  };
}
