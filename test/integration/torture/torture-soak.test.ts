import { expect, test } from "bun:test";
import { join } from "node:path";
import { sourceProgram } from "../../support/cluster/process-cluster.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { nameOf, tablesOf } from "../../torture/soak/growth.ts";
import { soak } from "../../torture/soak/soak.ts";

const plants = join(import.meta.dir, "../../torture/plants");

test.if(process.platform === "linux")(
  "a soak runs every scenario, and finds the planted leaks of a node and of a client",
  async () => {
    using folder = temporaryDirectory();
    const { trends, violations } = await soak({
      minutes: 3,
      program: sourceProgram,
      preloads: [join(plants, "kept-entries.ts")],
      clientPlant: join(plants, "clients/kept-sockets.ts"),
      keep: folder.path,
      signal: new AbortController().signal,
      log() {},
    });
    const shown = [tablesOf(trends), ...violations].join("\n");
    expect(
      trends.filter(({ gauge, last }) => gauge === "rounds" && last === 0),
      shown,
    ).toEqual([]);
    // The compilers have not finished after so short a warm-up, so the others grow a little too.
    for (const name of ["node2: live memory", "Bun: descriptors"]) {
      const planted = trends.find((trend) => nameOf(trend) === name)!;
      const others = trends.filter((trend) => trend.gauge === planted.gauge && trend !== planted);
      expect(violations, shown).toContainEqual(expect.stringContaining(name));
      expect(planted.last - planted.middle, shown).toBeGreaterThan(
        2 * Math.max(...others.map(({ middle, last }) => last - middle)),
      );
    }
  },
  900_000,
);
