/** Runs Windows programs under Debian's Wine 8, in a prefix of their own. */
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Launcher } from "../cluster/launcher.ts";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { freePorts } from "../free-ports.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

/** Debian's `wine` is a script that warns about its missing 32-bit half. */
const LOADER = existsSync("/usr/lib/wine/wine64") ? "/usr/lib/wine/wine64" : "wine";

/** Bun opens a relative path through its drive's device name, which Wine reports but cannot open. This one it can. */
const RENAME_DEVICE = String.raw`
  const functions = { DefineDosDeviceW: { args: ["u32", "ptr", "ptr"], returns: "i32" } };
  const define = require("bun:ffi").dlopen("kernel32.dll", functions).symbols.DefineDosDeviceW;
  const wide = (text) => Buffer.from(text + "\0", "utf16le");
  const [RAW_TARGET, REMOVE] = [1, 2];
  process.exit(define(REMOVE, wide("Z:"), null) && define(RAW_TARGET, wide("Z:"), wide("\\??\\Z:")) ? 0 : 1);`;

export class Wine implements Disposable {
  private readonly folder = temporaryDirectory();
  private readonly prefix = join(this.folder.path, "prefix");
  /** The working directory of all programs. Its name is like those of real users' folders. */
  readonly home = join(this.folder.path, "Dewi Léstari");
  private started = 0;

  /**
   * Copies a program that contains Bun, so that Wine 8 can run it. Bun imports DiscardVirtualMemory, which Wine 8 lacks.
   * That call is only a hint, so the copy imports a function that does nothing and returns 0, its code for success.
   *
   * @returns the path of the copy
   */
  install(program: string): string {
    const bytes = readFileSync(program);
    const missing = "DiscardVirtualMemory\0";
    const at = bytes.indexOf(missing);
    if (at === -1) throw new Error(`${program} no longer imports DiscardVirtualMemory, so it needs no copy.`);
    bytes.write("IsDebuggerPresent".padEnd(missing.length, "\0"), at);
    const copy = join(this.folder.path, basename(program));
    writeFileSync(copy, bytes, { mode: 0o755 });
    return copy;
  }

  /** @param bun the path of Bun's Windows build, from `install` */
  async boot(bun: string): Promise<void> {
    for (const path of [this.prefix, this.home]) mkdirSync(path);
    // Bun imports ProcessPrng, which Wine 8 lacks. An older function takes the same arguments.
    const exports = "LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng=advapi32.SystemFunction036\n";
    writeFileSync(join(this.home, "random.def"), exports);
    const library = join(this.prefix, "drive_c/windows/system32/bcryptprimitives.dll");
    for (const step of [
      ["wineserver", "--persistent=60"],
      [LOADER, "winecfg", "-v", "win10"],
      ["x86_64-w64-mingw32-as", "-o", "empty.o", "/dev/null"],
      ["x86_64-w64-mingw32-ld", "--shared", "-e", "0", "empty.o", "random.def", "-o", library],
      [LOADER, bun, "-e", RENAME_DEVICE],
    ]) {
      const child = this.spawn(step);
      if ((await child.exited) !== 0) throw new Error(`${step.join(" ")} failed: ${child.output()}`);
    }
  }

  /** SIGINT reaches the program as Ctrl-C. */
  start(...command: readonly string[]) {
    return this.spawn([LOADER, ...command]);
  }

  async run(...command: readonly string[]): Promise<{ code: number; output: string }> {
    const child = this.start(...command);
    return { code: await child.exited, output: child.output() };
  }

  readonly launcher: Launcher = {
    ports: freePorts,
    launch: ({ program, inputs, write }) => {
      const child = this.start(...program, ...inputs);
      let passed = 0;
      const passOn = (): void => {
        const text = child.output();
        write(text.slice(passed));
        passed = text.length;
      };
      const timer = setInterval(passOn, 500);
      return Object.assign(child, { outputEnded: child.exited.then(() => clearInterval(timer)).then(passOn) });
    },
  };

  /** Ends the server of this prefix, and with it the programs. */
  [Symbol.dispose](): void {
    for (const flag of ["--kill", "--wait"]) Bun.spawnSync(["wineserver", flag], { env: this.environment() });
    this.folder[Symbol.dispose]();
  }

  /** The output goes to a file, because Bun's Windows build cannot use a pipe of Linux. */
  private spawn(command: string[]) {
    const log = join(this.folder.path, `${this.started++}.log`);
    const file = openSync(log, "a");
    const child = Bun.spawn(command, { cwd: this.home, env: this.environment(), stdio: ["ignore", file, file] });
    closeSync(file);
    return Object.assign(child, { output: () => readFileSync(log, "utf8") });
  }

  private environment(): Record<string, string> {
    const quiet = { WINEDEBUG: "-all", WINEDLLOVERRIDES: "mscoree,mshtml=", DO_NOT_TRACK: "1" };
    return { ...cleanEnvironment(), ...quiet, LC_ALL: "C.UTF-8", WINEPREFIX: this.prefix };
  }
}
