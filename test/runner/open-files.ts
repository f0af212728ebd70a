/** Remembers which test files a full run has chosen but not yet passed, so that `.ci/full --failed` can repeat them. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

export class OpenFiles {
  constructor(private readonly path: string) {}

  /** The seed of each open file. */
  seeds(): Map<string, string> {
    if (!existsSync(this.path)) return new Map();
    return new Map(Object.entries(JSON.parse(readFileSync(this.path, "utf8")) as Record<string, string>));
  }

  /** Call this before the files run, so that an interrupted run leaves them open. */
  open(files: readonly string[], seed: string): void {
    this.write([...this.seeds(), ...files.map((file) => [file, seed] as const)]);
  }

  close(files: readonly string[]): void {
    this.write([...this.seeds()].filter(([file]) => !files.includes(file)));
  }

  private write(seeds: readonly (readonly [file: string, seed: string])[]): void {
    mkdirSync(dirname(this.path), { recursive: true });
    writeFileSync(`${this.path}.new`, `${JSON.stringify(Object.fromEntries(seeds), undefined, 2)}\n`);
    renameSync(`${this.path}.new`, this.path);
  }
}
