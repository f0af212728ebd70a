/**
 * `npm run python -- TOOL [ARGUMENTS]` runs ruff, mypy, pytest or python with the client's sources. Without a tool, it runs
 * the static checks.
 */
import { PYTHON_VARIABLES, pythonTools } from "../support/python/environments.ts";
import { projectRoot } from "../support/source-files.ts";

const CHECKS = [
  ["ruff", "check"],
  ["ruff", "format", "--check"],
  // The second path has examples of an application's types.
  ["mypy", "--config-file", "src/python/pyproject.toml", "src/python/mufakat", "test/python/typed_use.py"],
];

const missing = pythonTools.missing();
if (missing !== false) {
  console.error(missing);
  process.exit(69);
}
const env = { ...process.env, ...PYTHON_VARIABLES, MYPY_CACHE_DIR: "node_modules/.cache/mypy" };
for (const [tool = "", ...words] of process.argv.length > 2 ? [process.argv.slice(2)] : CHECKS) {
  const child = Bun.spawn([pythonTools.program(tool), ...words], { cwd: projectRoot, env, stdio: [0, 1, 2] });
  if ((await child.exited) !== 0) process.exitCode = 1;
}
