import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { exploreStores, storeConfigurations, storeModelPlants } from "../../../model/store-checks.ts";

/** Several times the states of the largest configuration. */
const MAX_STATES = 50_000;
setDefaultTimeout(120_000);

// Rule S3 and rule S4.
describe("the model checker of stores", () => {
  test.each(Object.entries(storeConfigurations))("finds no violation in any state of %s", (_, options) => {
    const { violation, isComplete } = exploreStores(options, MAX_STATES);
    expect(violation).toBeUndefined();
    expect(isComplete).toBeTrue();
  });

  test.each(Object.entries(storeModelPlants))("detects the planted fault %s", (_, { options, patches, promise }) => {
    const { violation } = exploreStores(options, MAX_STATES, patches);
    expect(violation?.message ?? "nothing was found").toStartWith(promise);
  });
});
