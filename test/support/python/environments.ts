/** Python's libraries and tools, in virtual environments that later runs reuse. */
import { hash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { projectRoot } from "../source-files.ts";

const CACHE = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "mufakat");

class VirtualEnvironment {
  private readonly link: string;

  /** @param requirements a path from the project's root. The file must pin every package. */
  constructor(private readonly requirements: string) {
    this.link = join(CACHE, `venv-${hash("sha256", readFileSync(join(projectRoot, requirements))).slice(0, 12)}`);
  }

  program(name: string): string {
    return join(this.link, "bin", name);
  }

  /** Installs the packages unless they are there. @returns the reason and the remedy, or false if they can be used */
  missing(): string | false {
    if (existsSync(this.link)) return false;
    mkdirSync(CACHE, { recursive: true });
    // Several test jobs may install at once, so each has its own folder until it is complete.
    const folder = mkdtempSync(`${this.link}-`);
    const reason = this.install(folder);
    try {
      if (reason === false) symlinkSync(folder, this.link);
      else rmSync(folder, { recursive: true });
    } catch {
      rmSync(folder, { recursive: true, force: true });
    }
    return reason;
  }

  private install(folder: string): string | false {
    const succeeds = (...command: string[]): boolean => Bun.spawnSync(command, { cwd: projectRoot }).success;
    if (Bun.which("python3") === null || !succeeds("python3", "-m", "venv", folder)) {
      return "Python cannot create a virtual environment. Install it (on Debian: python3-venv).";
    }
    const install = ["install", "--disable-pip-version-check", "--no-deps", "-r", this.requirements];
    if (succeeds(join(folder, "bin/pip"), ...install)) return false;
    return `pip cannot install ${this.requirements}. Use Python 3.11 or later, with access to PyPI.`;
  }
}

/** boto3, the aws CLI and Celery. */
export const sqsClients: VirtualEnvironment = new VirtualEnvironment("test/support/sqs/requirements.txt");
/** What checks, tests and measures the Python client. The client itself comes from {@link PYTHON_VARIABLES}. */
export const pythonTools: VirtualEnvironment = new VirtualEnvironment("test/python/requirements.txt");

/** Lets a Python program import the client from the sources, without leaving files there. */
export const PYTHON_VARIABLES: Readonly<Record<string, string>> = {
  PYTHONPATH: join(projectRoot, "src/python"),
  PYTHONPYCACHEPREFIX: join(CACHE, "bytecode"),
  MUFAKAT_TEST_BUN: process.execPath,
};
