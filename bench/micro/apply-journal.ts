import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bench, run } from "mitata";
import { ApplyJournalFile } from "../../src/node/io/disk/apply-journal-file.ts";

/** Measures the apply journal, which writes to the page cache twice in each turn that applies entries. */
const directory = mkdtempSync(join(tmpdir(), "mufakat-bench-"));
const journal = new ApplyJournalFile(directory, { program: "bench", onError: console.error });
let index = 0;

bench("mark and unmark a batch", () => {
  journal.begin(0, index + 1, index + 64);
  index += 64;
  journal.end();
});

await run();
journal.close();
rmSync(directory, { recursive: true });
