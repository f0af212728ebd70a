import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { dropMessage } from "../../../../src/core/queue/single.ts";
import { commandsFor } from "../../../../src/node/server/features/queues/capabilities.ts";
import { localQueues } from "../../../support/queues/local-queues.ts";
import { message } from "./harness.ts";

function run(...inputs: string[]) {
  const program = join(import.meta.dir, "../../../support/programs/later-declarations.ts");
  return JSON.parse(Bun.spawnSync([process.execPath, program, ...inputs], { stderr: "inherit" }).stdout.toString());
}

// Rule R7.
describe("a setting and a message attribute of a later level", () => {
  const today = run();
  const later = run("declared");

  test("change no snapshot or hash until a client uses them", () => {
    expect(today.at.unused.settings.visibility_ms).toBe(9_000);
    expect(later.below.unused).toMatchObject(today.below.unused);
    expect(later.at.unused).toMatchObject(today.at.unused);
  });

  test("are refused below their level, without an effect", () => {
    const { configured, published, unused, used } = later.below;
    expect([configured.error.code, published.error.code]).toEqual(["feature_level", "feature_level"]);
    expect(used.hash).toBe(unused.hash);
  });

  test("reach the API and survive a snapshot with no other declaration", () => {
    const { configured, received, used } = later.at;
    expect(configured).toMatchObject({ visibility_ms: 9_000, retention_ms: 2_000 });
    expect(received).toMatchObject({ trace_id: "abc" });
    expect(used.restoredHash).toBe(used.hash);
  });

  test("are refused by name by a store that lacks them", () => {
    expect(later.refusals).toEqual([
      expect.stringContaining("The setting retention needs the embedded queue store"),
      expect.stringContaining("The attribute trace_id needs the embedded queue store"),
    ]);
  });
});

test("a declared command runs on the embedded store, and another store refuses its operation by name", async () => {
  const queues = localQueues();
  const [published] = await queues.publish("q", [message("1")], {});
  const commands = commandsFor(queues, "queues.drop");
  const drop = () =>
    commands.execute(dropMessage, { queue: "q", message: commands.messageNumber("q", published!.id)! }, {});
  expect([(await drop()).end, (await drop()).end]).toEqual(["done", "not_found"]);
  await queues.close();
  expect(() => commandsFor({ capabilities: { level: 7 } }, "queues.drop")).toThrow("The operation queues.drop needs");
});
