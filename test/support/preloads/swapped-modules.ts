/** Makes tests import another version of a package. MUFAKAT_TEST_SWAPS is a JSON object that maps each file to its replacement. */
import { mock } from "bun:test";

const swaps = JSON.parse(process.env["MUFAKAT_TEST_SWAPS"] ?? "") as Record<string, string>;
for (const [file, replacement] of Object.entries(swaps)) {
  const module = (await import(replacement)) as Record<string, unknown>;
  await mock.module(file, () => module);
  const imported = (await import(file)) as Record<string, unknown>;
  if (Object.keys(module).some((name) => imported[name] !== module[name])) throw new Error(`${file} was not replaced.`);
}
