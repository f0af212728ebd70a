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

  /**
   * Installs the packages unless they are there.
   *
   * @returns the reason and the remedy if the machine lacks Python or PyPI, or false if the packages can be used
   * @throws if the installation fails for another reason, which must not pass as a skipped test
   */
  missing(): string | false {
    if (existsSync(this.link)) return false;
    mkdirSync(CACHE, { recursive: true });
    // Several test jobs may install at once, so each has its own folder until it is complete.
    const folder = mkdtempSync(`${this.link}-`);
    let isLinked = false;
    try {
      const reason = this.install(folder);
      if (reason === false) isLinked = this.linkTo(folder);
      return reason;
    } finally {
      if (!isLinked) rmSync(folder, { recursive: true, force: true });
    }
  }

  /** @returns false if another job was first */
  private linkTo(folder: string): boolean {
    try {
      symlinkSync(folder, this.link);
      return true;
    } catch (error) {
      if (existsSync(this.link)) return false;
      throw error;
    }
  }

  private install(folder: string): string | false {
    const succeeds = (...command: string[]): boolean => Bun.spawnSync(command, { cwd: projectRoot }).success;
    if (Bun.which("python3") === null || !succeeds("python3", "-m", "venv", folder)) {
      return "Python cannot create a virtual environment. Install it (on Debian: python3-venv).";
    }
    if (!succeeds("python3", "-c", "import sys; sys.exit(sys.version_info < (3, 15))")) {
      return "Python is too old. Install 3.15 or later.";
    }
    const pip = [join(folder, "bin/pip"), "--disable-pip-version-check"];
    const installation = Bun.spawnSync([...pip, "install", "--no-deps", "-r", this.requirements], { cwd: projectRoot });
    if (installation.success) return false;
    if (!succeeds(...pip, "--retries=0", "--no-cache-dir", "index", "versions", "h11")) {
      return "pip cannot reach PyPI. Connect to the network, or configure a mirror.";
    }
    throw new Error(`pip cannot install ${this.requirements}:\n${installation.stderr.toString()}`);
  }
}

/** boto3, the aws CLI and Celery. */
export const sqsClients: VirtualEnvironment = new VirtualEnvironment("test/support/sqs/requirements.txt");
/** What checks, tests and measures the Python client. The client itself comes from {@link PYTHON_VARIABLES}. */
export const pythonTools: VirtualEnvironment = new VirtualEnvironment("test/python/requirements.txt");

/** Pins what pip fetches to build and install the client's wheel. `npm run lock:consumers` writes it. */
export const WHEEL_CONSTRAINTS: string = join(projectRoot, "test/consumers/packages/wheel-constraints.txt");

/** Goes before a command that runs pip. From version 25.3 on, pip has a separate setting for the packages that build a wheel. */
export const PINNED_PIP: readonly string[] = [
  "env",
  `PIP_CONSTRAINT=${WHEEL_CONSTRAINTS}`,
  `PIP_BUILD_CONSTRAINT=${WHEEL_CONSTRAINTS}`,
  "PIP_DISABLE_PIP_VERSION_CHECK=1",
];

/** Lets a Python program import the client from the sources, without leaving files there. */
export const PYTHON_VARIABLES: Readonly<Record<string, string>> = {
  PYTHONPATH: join(projectRoot, "src/python"),
  PYTHONPYCACHEPREFIX: join(CACHE, "bytecode"),
  MUFAKAT_TEST_BUN: process.execPath,
};
