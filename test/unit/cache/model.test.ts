import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { withPatches } from "../../planted/patch.ts";
import { configurations, modelOf } from "../../model/configurations.ts";
import { explore } from "../../model/explore.ts";
import { isExplored } from "../../model/explored.ts";
import { modelPlants } from "../../model/plants.ts";

/** If `npm run model` has covered the current code, a part of each large configuration suffices here. */
const isKnown = isExplored();
const MAX_STATES = isKnown ? 1_000 : Infinity;
setDefaultTimeout(isKnown ? 120_000 : 1_200_000);
if (!isKnown) console.log("the cache has changed since `npm run model`: exploring all states, which takes minutes");

describe("the cache model checker", () => {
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
    // The first state already has loans, so the fault must be in place while it is built.
    const model = () => modelOf({ nodes: 3, keys: ["a"], isSeenFromOutside: true, ...options });
    const { violation } = withPatches(patches, () => explore(model(), 100_000));
    expect(violation?.message ?? "nothing was found").toStartWith(promise);
    expect(violation?.trace.length).toBeGreaterThan(0);
  });
});
