import { describe, expect, test } from "bun:test";
import { errorResponse } from "../../../routes/http/replies.ts";
import { ApiError, limitAdvice } from "../../../src/api/errors.ts";
import { sourceFiles } from "../../support/source-files.ts";

/** The limit names that state machines and handlers report without a message of their own. */
const used = new Set(
  sourceFiles("src", "routes").flatMap(({ text }) => {
    return [...text.matchAll(/(?:limitReached\(|code: "limit", limit: |\{ limit: )"(\w+)"/g)].map(
      ([, name = ""]) => name,
    );
  }),
);

describe("a limit error", () => {
  test("names the cause and the remedy for every limit", () => {
    expect(used.size).toBeGreaterThan(15);
    // The first five have their own messages, and `maxGenerations` never fails a request.
    const elsewhere = [
      "maxNodes",
      "maxJobBytes",
      "maxTransactionBytes",
      "memoryBudget",
      "spareDescriptors",
      "maxGenerations",
    ];
    const unexplained = [...used].filter((limit) => limitAdvice({ limit }) === undefined && !elsewhere.includes(limit));
    expect(unexplained).toEqual([]);
  });

  test("suggests a retry only if one can succeed", () => {
    const schedules = new ApiError("limit", { details: { limit: "maxSchedulesPerQueue" } });
    expect(schedules.message).toStartWith("The queue has the maximum of 100 schedules: remove one first");
    expect(errorResponse(schedules).headers.has("retry-after")).toBe(false);
    const busy = new ApiError("limit", { details: { limit: "maxPendingRequests" } });
    expect(busy.message).toContain("retry shortly");
    expect(errorResponse(busy).headers.get("retry-after")).toBe("1");
  });
});
