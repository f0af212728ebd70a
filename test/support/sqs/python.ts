/** The Python clients of SQS, in a virtual environment that later runs reuse. */
import { hash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

const REQUIREMENTS = join(import.meta.dir, "requirements.txt");
const FOLDER = join(
  process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"),
  `mufakat/python-${hash("sha256", readFileSync(REQUIREMENTS)).slice(0, 12)}`,
);
const INSTALLED = join(FOLDER, "installed");

/** The directory with the programs `python`, `aws` and `celery`. */
export const PYTHON_BIN: string = join(FOLDER, "bin");

/** Installs the clients unless they are there. @returns the reason and the remedy, or false if they can be used */
export function pythonClientsMissing(): string | false {
  if (existsSync(INSTALLED)) return false;
  const succeeds = (...command: string[]): boolean => Bun.spawnSync(command).success;
  if (Bun.which("python3") === null || !succeeds("python3", "-m", "venv", "--clear", FOLDER)) {
    return "Python cannot create a virtual environment. Install it (on Debian: python3-venv).";
  }
  const install = ["install", "--disable-pip-version-check", "--no-compile", "--no-deps", "-r", REQUIREMENTS];
  if (!succeeds(join(PYTHON_BIN, "pip"), ...install)) {
    return "pip cannot install test/support/sqs/requirements.txt. Use Python 3.11 or later, with access to PyPI.";
  }
  writeFileSync(INSTALLED, "");
  return false;
}
