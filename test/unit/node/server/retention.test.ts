import { expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { deleteOlderBackups, nameBackup } from "../../../../src/node/offline/retention.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

test("rotation keeps the new backup even if its clock was behind, and those of other clusters", () => {
  using directory = temporaryDirectory();
  const file = join(directory.path, "new");
  const rotate = (clusterId: string, year: number): void => {
    writeFileSync(file, "");
    const head = { clusterName: "test", clusterId, version: "0.3.0", wallMs: Date.UTC(year, 0), groups: 1 };
    deleteOlderBackups(nameBackup(file, head), 2);
  };
  rotate("../b", 2000);
  for (const year of [2030, 2031, 2032, 1999]) rotate("a", year);
  expect(readdirSync(directory.path).toSorted()).toEqual([
    "mufakat-a-19990101T000000000Z.backup",
    "mufakat-a-20320101T000000000Z.backup",
    "mufakat-b-20000101T000000000Z.backup",
  ]);
});
