/**
 * Runs the queue code as the next release would: with `declared` as its argument, it first declares one more setting
 * and one more message attribute at today's feature level. It prints what a shard below and a shard at that level do.
 */
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { MESSAGE_ATTRIBUTES } from "../../../src/core/queue/message-attributes.ts";
import { QUEUE_SETTINGS } from "../../../src/core/queue/queue-settings.ts";

const isDeclared = process.argv[2] === "declared";
if (isDeclared) {
  const later = { since: FEATURE_LEVEL, brief: "" };
  (QUEUE_SETTINGS as unknown as object[]).push({
    ...later,
    name: "retention",
    unit: "ms",
    default: 0,
    range: [0, 9_000],
  });
  (MESSAGE_ATTRIBUTES as unknown as object[]).push({ ...later, name: "traceId", field: "trace_id", maxBytes: 8 });
}

// These modules read the declarations when they load.
const { ApiError } = await import("../../../src/api/errors.ts");
const { snapshotBytes } = await import("../../../src/core/kernel/snapshot-pages.ts");
const { ShardMachine } = await import("../../../src/core/shard/shard-machine.ts");
const { EmbeddedQueues } = await import("../../../src/node/server/features/queues/embedded/embedded-queues.ts");
const { checkAttributes, checkSettings } = await import("../../../src/node/server/features/queues/capabilities.ts");
const { ScriptedControlGroup } = await import("../engine/scripted-control-group.ts");
const { appOver } = await import("../http/app.ts");
const { LocalShard } = await import("../queues/local-shard.ts");

async function run(level: number) {
  const shard = new LocalShard(1, { nowMs: () => 1_000, ringAt() {}, stop() {} }, level);
  const awaitLevel = (needed: number) => (needed > level ? Promise.reject(new ApiError("feature_level")) : undefined);
  const shards = [Object.assign(shard, { awaitLevel })];
  const queues = new EmbeddedQueues({ shards, shardOf: () => 0, nonce: () => 7, wallMs: () => 5_000 });
  const { app } = appOver(new ScriptedControlGroup(), undefined, queues);
  const call = async (method: string, path: string, body?: string) =>
    (await app.request(path, { method, body: body ?? null })).json();
  const state = () => {
    const bytes = Buffer.concat([...snapshotBytes(shard.machine.snapshot())]);
    const copy = new ShardMachine();
    const restoration = copy.restore();
    restoration.take(bytes);
    restoration.finish();
    return { snapshot: bytes.toHex(), hash: shard.machine.stateHash(), restoredHash: copy.stateHash() };
  };
  const settings = await call("PUT", "/queue/q/settings?visibility=9");
  await call("POST", "/queue/q?group=g", "1");
  const unused = { settings, ...state() };
  const configured = await call("PUT", "/queue/q/settings?retention=2");
  const published = await call("POST", "/queue/r?trace_id=abc", "2");
  return { unused, configured, published, used: state(), received: await call("GET", "/queue/r") };
}

function refusal(check: () => void): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

const olderStore = { level: FEATURE_LEVEL - 1 };
const refusals = [
  refusal(() => checkSettings(olderStore, { retentionMs: 1 } as object)),
  refusal(() => checkAttributes(olderStore, [{ groupKey: undefined, traceId: "abc" } as { groupKey: undefined }])),
];
console.log(JSON.stringify({ below: await run(FEATURE_LEVEL - 1), at: await run(FEATURE_LEVEL), refusals }));
