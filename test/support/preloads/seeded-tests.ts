/** bunfig.toml loads this before the tests. Without it, fast-check would take its seed from the clock. */
import { afterAll } from "bun:test";
import * as fc from "fast-check";
import { testSeed, variedSeed } from "../seed.ts";

fc.configureGlobal({ seed: variedSeed(1) });

if (testSeed !== 0) afterAll(() => console.log(`To draw the same inputs again, set MUFAKAT_TEST_SEED=${testSeed}.`));
