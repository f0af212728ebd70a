import { cleanEnvironment, defaultProgram } from "../cluster/process-cluster.ts";
import { eventually } from "../eventually.ts";
import { missing, withPorts } from "./manual.ts";

const DONE = "-- done";
const FAILED = "-- failed:";

/** A shell into which a test pastes the manual's commands, one block after another, as a reader does. */
export class Terminal implements AsyncDisposable {
  readonly #shell: Bun.Subprocess<"pipe", "pipe", "ignore">;
  readonly #ports: readonly number[];
  #output = "";

  /** @param ports the ports of the nodes that the manual calls `localhost:8001`, `8002`, … */
  constructor(ports: readonly number[], cwd: string, environment: Record<string, string> = cleanEnvironment()) {
    this.#ports = ports;
    const env = { ...environment, MUFAKAT_URL: ports.map((port) => `http://127.0.0.1:${port}`).join() };
    this.#shell = Bun.spawn(["bash", "-u"], { cwd, env, stdio: ["pipe", "pipe", "ignore"] });
    this.#type(`
      exec 2>&1
      curl() { command curl --no-progress-meter "$@"; }
      mufakat() { ${defaultProgram().map(Bun.$.escape).join(" ")} "$@"; }
      trap 'echo "${FAILED} $BASH_COMMAND"' ERR
      trap 'kill $(jobs -p)' EXIT`);
    void this.#read();
  }

  /**
   * Runs the commands, and waits until they have ended and the `shown` texts have appeared. A background job may print
   * those later.
   *
   * @throws if a command fails, or a text does not appear
   */
  async paste(
    { code, shown }: { readonly code: string; readonly shown: readonly string[] },
    deadlineMs = 60_000,
  ): Promise<void> {
    this.#output = "";
    // Without the redirection, a command could read the following ones as its input.
    this.#type(`{\n${withPorts(code, this.#ports)}\n} < /dev/null; echo '${DONE}'`);
    const transcript = (): string => `\n${code}\nwhich printed:\n${this.#output}`;
    await eventually(() => this.#output.includes(DONE), {
      deadlineMs,
      what: () => `the end of${transcript()}`,
    });
    if (this.#output.includes(FAILED)) throw new Error(`a command failed in${transcript()}`);
    const absent = (): string | undefined => missing(this.#output, shown);
    await eventually(() => absent() === undefined, { what: () => `${absent()} from${transcript()}` });
  }

  /** Also ends the shell's background jobs. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#shell.stdin.end();
    await this.#shell.exited;
  }

  #type(text: string): void {
    void this.#shell.stdin.write(`${text}\n`);
    void this.#shell.stdin.flush();
  }

  async #read(): Promise<void> {
    for await (const text of this.#shell.stdout.pipeThrough(new TextDecoderStream())) this.#output += text;
  }
}
