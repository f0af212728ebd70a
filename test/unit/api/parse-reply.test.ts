import { describe, expect, test } from "bun:test";
import { z } from "zod";
import { parseReply } from "../../../src/api/parse-reply.ts";

const Bytes = z.union([z.strictObject({ text: z.string() }), z.strictObject({ hex: z.string() })]);
const Reply = z.strictObject({
  members: z.array(z.strictObject({ id: z.int(), name: Bytes.nullable() })).readonly(),
  byNode: z.record(z.string(), z.strictObject({ count: z.int() })).optional(),
  data: z.unknown(),
});

describe("parseReply", () => {
  test("drops unknown fields in objects, arrays, records and unions, and leaves the reply and user data alone", () => {
    const reply = {
      later: { deep: [1] },
      members: [
        { id: 1, name: null },
        { id: 2, later: 1, name: { hex: "00", later: 1 } },
      ],
      byNode: { node1: { count: 1, later: 1 } },
      data: { later: 1 },
    };
    const before = structuredClone(reply);
    expect(parseReply(Reply, reply).data).toEqual({
      members: [
        { id: 1, name: null },
        { id: 2, name: { hex: "00" } },
      ],
      byNode: { node1: { count: 1 } },
      data: { later: 1 },
    });
    expect(reply).toEqual(before);
  });

  test("still rejects a missing or invalid field, and names only that", () => {
    const { error } = parseReply(Reply, { later: 1, members: [{ id: "1", name: { later: 1 } }], data: 1 });
    expect(error?.issues.map(({ path }) => path.join("."))).toEqual(["members.0.id", "members.0.name"]);
    expect(parseReply(Reply, "<html>").success).toBe(false);
  });
});
