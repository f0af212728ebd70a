import { expect, test } from "bun:test";
import { limitAdvice } from "../../../src/api/errors.ts";
import { limits, unreserved } from "../../../src/core/kernel/limits.ts";
import * as admission from "../../../src/node/admission.ts";
import { nodeLimits } from "../../../src/node/limits.ts";

const { checkGroup, checkIngress, checkNode, checkToken, requestMemoryFull } = admission;
type Check = (others: number, priority: admission.Priority) => admission.Refusal | undefined;

// Rule R9.
test.each<[string, number, Check]>([
  ["maxPendingRequests", nodeLimits.maxPendingRequests, (others, priority) => checkNode(others + 1, {}, priority)],
  ["maxPendingRequests", nodeLimits.maxPendingRequests, checkGroup],
  [
    "maxConnectionRequests",
    nodeLimits.maxConnectionRequests,
    (connectionRequests, priority) => checkNode(1, { connectionRequests }, priority),
  ],
  [
    "maxOutstandingOperations",
    nodeLimits.maxOutstandingOperations,
    (others, priority) => checkIngress(others, 0, priority),
  ],
  ["maxOperationWindow", limits.maxOperationWindow, (others, priority) => checkIngress(0, others, priority)],
])("%s keeps its last tenth for reserved requests, and names itself", (name, limit, check) => {
  expect(check(unreserved(limit) - 1, "ordinary")).toBeUndefined();
  expect<unknown>(check(unreserved(limit), "ordinary")?.details.limit).toBe(name);
  expect(check(limit - 1, "reserved")).toBeUndefined();
  expect<unknown>(check(limit, "reserved")?.details.limit).toBe(name);
});

test("cancels leave half of the reserve to renewals", () => {
  expect(checkIngress(nodeLimits.maxOutstandingOperations * 0.94, 0, "cancel")).toBeUndefined();
  expect(checkIngress(nodeLimits.maxOutstandingOperations * 0.96, 0, "cancel")).toBeDefined();
});

test("a token's reserve comes on top of its limit", () => {
  const { maxTokenRequests, reservedTokenRequests } = limits;
  expect(checkToken(maxTokenRequests, "ordinary")).toBeUndefined();
  expect(checkToken(maxTokenRequests + 1, "ordinary")?.details.limit).toBe("maxTokenRequests");
  expect(checkToken(maxTokenRequests + reservedTokenRequests, "reserved")).toBeUndefined();
  expect(checkToken(maxTokenRequests + reservedTokenRequests + 1, "reserved")).toBeDefined();
});

test("a shortage of memory is named before any count, and spares reserved requests", () => {
  const shortage = requestMemoryFull("node1");
  expect(checkNode(nodeLimits.maxPendingRequests, { shortage }, "ordinary")).toBe(shortage);
  expect(checkNode(1, { shortage }, "reserved")).toBeUndefined();
});

test("every refusal without a message of its own has one by its limit's name", () => {
  const refusals = [
    admission.GREETING_DISPLACED,
    admission.PAGE_RATE_EXCEEDED,
    admission.LOOKUP_RATE_EXCEEDED,
    admission.LEADER_OVERLOADED,
    admission.checkTokenConnections(Infinity),
    admission.checkUnverifiedBytes(Infinity),
    admission.checkProposal(Infinity),
    admission.checkFeature("maxSearches", Infinity),
    checkToken(Infinity, "reserved"),
    checkGroup(Infinity, "reserved"),
    checkIngress(Infinity, 0, "reserved"),
    checkIngress(0, Infinity, "reserved"),
  ];
  expect(refusals.filter((refusal) => limitAdvice(refusal?.details) === undefined)).toEqual([]);
});
