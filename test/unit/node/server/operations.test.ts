import { describe, expect, test } from "bun:test";
import { z } from "zod";
import { clusterStatus, health, nodeStatus, readiness, transferLeadership } from "../../../../src/api/cluster.ts";
import {
  acquireLock,
  acquireLocks,
  checkFence,
  inspectLock,
  listLocks,
  releaseLock,
} from "../../../../src/api/locks.ts";
import { operation } from "../../../../src/api/operation.ts";
import { acquirePermits, inspectSemaphore, releasePermits } from "../../../../src/api/semaphores.ts";
import { closeSession, listSessions, openSession, renewSession } from "../../../../src/api/sessions.ts";
import { ScriptedControlGroup } from "../../../support/engine/scripted-control-group.ts";
import { runOver } from "../../../support/http/run-over.ts";

const operations = [
  acquireLock,
  releaseLock,
  inspectLock,
  listLocks,
  acquireLocks,
  acquirePermits,
  releasePermits,
  inspectSemaphore,
  openSession,
  renewSession,
  closeSession,
  listSessions,
  checkFence,
  nodeStatus,
  clusterStatus,
  transferLeadership,
  health,
  readiness,
];

describe("every operation", () => {
  test.each(operations.map((each) => [each.name, each] as const))(
    "%s has a schema that can be published",
    (_name, each) => {
      const input = z.toJSONSchema(each.input, { io: "input" });
      expect(input).toMatchObject({ type: "object", additionalProperties: false });
      expect(z.toJSONSchema(each.output)).toMatchObject({ type: "object" });
    },
  );

  test("has a unique name", () => {
    expect(new Set(operations.map((each) => each.name)).size).toBe(operations.length);
  });
});

test("an operation without a handler fails an assertion", async () => {
  const run = runOver({ group: new ScriptedControlGroup() });
  const unknown = operation({
    name: "no.such",
    summary: "",
    input: () => z.strictObject({}),
    output: () => z.strictObject({}),
    errors: [],
    access: { role: "none", scope: "status" },
    retry: "read",
    audit: false,
  });
  await expect(run(unknown, {}, {})).rejects.toThrow("no handler for no.such");
});
