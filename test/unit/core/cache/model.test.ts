import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { withPatches } from "../../../planted/patch.ts";
import { configurations, modelOf } from "../../../model/configurations.ts";
import { explore } from "../../../model/explore.ts";
import { currentDigest, recordedDigest } from "../../../model/explored.ts";
import { modelPlants } from "../../../model/plants.ts";

/** `npm run model` explores all states, and a test below requires that. A part of each large configuration suffices here. */
const MAX_STATES = 1_000;
setDefaultTimeout(120_000);

describe("the cache model checker", () => {
  test("has explored all states of the current code", async () => {
    if ((await currentDigest()) === recordedDigest()) return;
    throw new Error(
      "The cache's code or its model has changed since the last exhaustive check. " +
        "Run `npm run model`, which takes some minutes, and commit test/model/explored.txt.",
    );
  });

  // Rule C1 and rule C8.
  test.each(configurations.map((each) => [each.about, each] as const))(
    "finds no violation with %s",
    (_, configuration) => {
      const { isQuick = false } = configuration;
      const { violation, isComplete, states } = explore(modelOf(configuration), isQuick ? Infinity : MAX_STATES);
      expect(violation).toBeUndefined();
      expect(isComplete || states >= MAX_STATES).toBe(true);
    },
  );

  test.each(Object.entries(modelPlants))("detects the planted fault %s", (_, { patches = [], options, promise }) => {
    // The first state already has tracked copies, so the fault must be in place while it is built.
    const model = () => modelOf({ nodes: 3, keys: ["a"], isSeenFromOutside: true, ...options });
    const { violation } = withPatches(patches, () => explore(model(), 100_000));
    expect(violation?.message ?? "nothing was found").toStartWith(promise);
    expect(violation?.trace.length).toBeGreaterThan(0);
  });
});
