import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { errorGroupOf } from "../../../../src/core/search/error-groups.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { utf8Length } from "../../../../src/core/kernel/utf8.ts";

test.each([
  ["No mailbox ani+news@example.co.id\n  at send", "No mailbox <email>"],
  ["HTTP 503 for order 123456", "HTTP 503 for order <number>"],
  ["Timeout after 30000 ms", "Timeout after <number> ms"],
  ["job 0f8fad5b-d9cb-469f-a165-70867728950e is gone", "job <uuid> is gone"],
  ["no document 507f1f77bcf86cd799439011", "no document <id>"],
  ["expired at 2031-03-28T10:00:00.123Z", "expired at <time>"],
  ["connect ECONNREFUSED 10.0.3.7:5432", "connect ECONNREFUSED <ip>:5432"],
  ["No such customer: 'cus_NffrFeUfNVxHib'", "No such customer: 'cus_<id>'"],
  ["PrismaClientKnownRequestError in getUserById on s3", "PrismaClientKnownRequestError in getUserById on s3"],
  ["\u001b[31mfailed\u001b[39m", "failed"],
  ["\nInvalid call:\n\n\nUnique constraint failed", "Invalid call: Unique constraint failed"],
  ['[\n  {\n    "code": "too_big"\n  }\n]', '[ { "code": "too_big" } ]'],
  ["\n  first line \r\nsecond", "first line"],
])("%j belongs to the group %j", (reason, group) => {
  expect(errorGroupOf(reason)).toBe(group);
});

const PRISMA = `\nInvalid \`prisma.user.create()\` invocation in\n/app/signup.js:41:36\n\n${"  40 await step();\n".repeat(80)}`;
const REQUESTS = `ConnectionError: HTTPSConnectionPool(host='api.example.com', port=443): Max retries exceeded with url: /${"path/".repeat(50)}`;

test.each([
  ["connect ECONNREFUSED 127.0.0.1:%", "5432", "6379"],
  ["connect ECONNREFUSED ::1:%", "5432", "6379"],
  ["Can't reach database server at db:%", "5432", "6432"],
  ['connection to server at "10.0.0.1", port % failed: Connection refused', "5432", "6432"],
  ["Error 111 connecting to cache.internal:%. Connection refused.", "6379", "6380"],
  ["Request failed with status code %", "404", "503"],
  ["% status code (no body)", "500", "502"],
  ["Webhook for order 7 answered %", "401", "502"],
  ["An error occurred (%) when calling the HeadObject operation", "403", "404"],
  ["Command 'ffmpeg' returned non-zero exit status %.", "1", "137"],
  ["SMS failed with error code %", "21211", "21610"],
  ["SQLSTATE[%]", "23505", "40P01"],
  ["% in the nightly import", "ORA-00060", "ORA-01555"],
  ["550 % rejected", "5.1.1", "5.7.1"],
  ["%_7 not found", "user", "order"],
  ["KeyError: '%'", "email", "name"],
  [`${PRISMA}% constraint failed`, "Unique", "Foreign key"],
  [`${REQUESTS} (Caused by %)`, "SSLError", "NewConnectionError"],
  ["ValidationError: 1 validation error for User\n%\n  Field required [type=missing, input_value={}]", "email", "age"],
])("failures of two causes are in two groups (%#)", (shape, one, other) => {
  expect(errorGroupOf(shape.replace("%", one))).not.toBe(errorGroupOf(shape.replace("%", other)));
});

test.each([
  ["User % not found", ["7", "41", "404", "123456"]],
  ["Product not found: %", ["7", "404", "5432"]],
  ["Error: % has no items", ["order-7", "order-503"]],
  ["Error: % is not a customer", ["7", "1045"]],
  ["Cannot lock user:%", ["7", "5432"]],
  ["Unknown users: %", ["7", "7, 41", "7, 41, 404, 9"]],
  ["KeyError: %", ["7", "404"]],
  ["Document % is locked", ["a1", "V1StGXR8_Z5jdHi6B-myT", "01ARZ3NDEKTSV4RRFFQ69G5FAV", "kQzXwPvBnRtLmGhJdFsC"]],
  ["Please try again in %.", ["820ms", "1.25s"]],
  ["connect ETIMEDOUT %:443", ["52.216.8.1", "3.5.29.140"]],
  ["404 Client Error: Not Found for url: https://example.com/a?%", ["token=abc", "q=shoes&page=2"]],
  ["Value % for parameter ReceiptHandle is invalid", [`AQEB${"x9/Zk".repeat(30)}`, `AQEB${"a+b/c".repeat(20)}==`]],
  ["Expired on %", ["Sun, 10 Jan 2027 01:08:12 GMT", "Mon, 1 Feb 2027 11:00:00 GMT"]],
  ["1 validation error for User\nage\n  Not a number [type=int_parsing, input_value='%']", ["old", "young"]],
])("%j is one group", (shape, values) => {
  expect(new Set(values.map((value) => errorGroupOf(shape.replace("%", value)))).size).toBe(1);
});

test("any group is valid as a search's `error_group`", async () => {
  const property = fc.property(fc.string({ unit: "binary", maxLength: 2_000, size: "max" }), (reason) => {
    const group = errorGroupOf(reason);
    return group.isWellFormed() && utf8Length(group) <= limits.maxSearchTextBytes;
  });
  await fc.assert(property, { seed: 31, numRuns: 50 });
});
