import { expect, test } from "bun:test";
import { z } from "zod";
import { registry } from "../../../routes/registry.ts";
import { operation } from "../../../src/api/operation.ts";

const shape = {
  name: "queues.example",
  summary: "",
  input: () => z.strictObject({ queue: z.string() }),
  output: () => z.strictObject({ count: z.int() }),
  errors: [],
};
const access = { role: "writer", scope: "queues", names: ({ queue }: { queue: string }) => [queue] } as const;
const validDeclaration = { ...shape, access, retry: "unsafe", audit: ["queue", "count"] } as const;

// `npm run typecheck` fails if one of these compiles.
test("a declaration that is missing, or does not fit the schemas, does not compile", () => {
  // @ts-expect-error no access
  operation({ ...shape, retry: "read", audit: false });
  // @ts-expect-error no retry
  operation({ ...shape, access, audit: false });
  // @ts-expect-error no audit
  operation({ ...shape, access, retry: "read" });
  // @ts-expect-error a subsystem with names needs them
  operation({ ...validDeclaration, access: { role: "writer", scope: "queues" } });
  // @ts-expect-error the input has no such field
  operation({ ...validDeclaration, access: { ...access, names: ({ key }: { key: string }) => [key] } });
  // @ts-expect-error neither the input nor the reply has this field
  operation({ ...validDeclaration, audit: ["data"] });
  // @ts-expect-error the input has no request_id
  operation({ ...validDeclaration, retry: "request_id" });
  expect(operation(validDeclaration).audit).toEqual(["queue", "count"]);
});

test("an operation declares retries by request id exactly if its input has one", () => {
  for (const { name, input, retry } of registry.map((route) => route.operation)) {
    const { shape } = (input instanceof z.ZodPipe ? input.in : input) as z.ZodObject;
    expect([name, retry === "request_id"]).toEqual([name, "request_id" in shape]);
  }
});
