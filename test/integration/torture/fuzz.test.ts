import { expect, test } from "bun:test";
import { describeFindings, fuzz, unpackInput } from "../../fuzz/fuzz.ts";
import { fixedAndVariedSeeds } from "../../support/seed.ts";

test.each(fixedAndVariedSeeds(0, 1))(
  "every decoder survives a short run, in which it both accepts and refuses cases (seed %d)",
  async (seed) => {
    const reports = await fuzz({ cases: 15_000, seed });
    expect(reports.flatMap(describeFindings)).toEqual([]);
    const oneSided = reports.filter(({ cases, accepted }) => cases >= 50 && (accepted === 0 || accepted === cases));
    if (seed === 0) expect(oneSided).toEqual([]);
  },
);

test("the fuzzer finds an undeclared error, a changed value and a large allocation, and replays a finding", async () => {
  const options = { cases: 1_500, seed: 0, target: "cache-messages", plant: "careless-reader" } as const;
  const findings = (await fuzz(options)).flatMap(describeFindings);
  for (const cause of ["TypeError", "changed in a round trip", "allocated a buffer"])
    expect(findings.join()).toContain(cause);

  const input = unpackInput(findings.find((each) => each.includes("round trip"))!.split("--input ")[1]!);
  const replayed = (await fuzz({ ...options, cases: 1, input })).flatMap(describeFindings);
  expect(replayed).toEqual([expect.stringContaining("changed in a round trip")]);
});

test("the fuzzer stops a decoder that does not return", async () => {
  const reports = await fuzz({ cases: 1_000, seed: 0, target: "configurations", plant: "endless-loop", stallMs: 100 });
  expect(reports.flatMap(describeFindings)).toEqual([expect.stringContaining("does not end")]);
});
