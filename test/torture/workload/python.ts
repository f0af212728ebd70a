import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { MufakatError } from "../../../src/library/client/index.ts";
import type { ShopNamespace, Versions } from "../../support/cache/tagged-shop.ts";
import { cleanEnvironment } from "../../support/cluster/process-cluster.ts";
import { PYTHON_VARIABLES, pythonTools } from "../../support/python/environments.ts";
import { projectRoot } from "../../support/source-files.ts";

type Callback = (...values: never[]) => unknown;

interface Message {
  readonly call: number;
  readonly question?: number;
  readonly values: never[];
  readonly result?: unknown;
  readonly error?: MufakatError;
}

/** A process with the Python client. Calls are timed here, so that the history has one clock. */
export class PythonProcess implements AsyncDisposable {
  private readonly child: Bun.Subprocess<"pipe", "pipe", "inherit">;
  private readonly calls = new Map<number, PromiseWithResolvers<unknown> & { callback?: Callback | undefined }>();
  private count = 0;
  private isClosing = false;

  constructor(
    readonly kind: "blocking" | "asyncio",
    urls: readonly string[],
  ) {
    const PYTHONPATH = `${PYTHON_VARIABLES["PYTHONPATH"]}:${join(projectRoot, "test/python")}`;
    this.child = Bun.spawn([pythonTools.program("python"), join(import.meta.dir, "python.py"), kind, urls.join()], {
      env: { ...cleanEnvironment(), ...PYTHON_VARIABLES, PYTHONPATH },
      stdio: ["pipe", "pipe", "inherit"],
    });
    void this.read();
  }

  call<Result>(name: string, values: readonly unknown[], callback?: Callback): Promise<Result> {
    const pending = Promise.withResolvers<unknown>();
    this.calls.set(++this.count, { ...pending, callback });
    this.send({ call: this.count, name, values });
    return pending.promise as Promise<Result>;
  }

  /** Python learns a page's further tags from its value. */
  get namespace(): ShopNamespace {
    const { signal } = new AbortController();
    return {
      get: async (key, options) => (await this.call<Versions | null>("get", [key, options?.failOpen])) ?? undefined,
      getOrLoad: (key, loader, options) =>
        this.call("getOrLoad", [key, options?.tags, options?.failOpen], () => loader(signal, () => {})),
      invalidate: (tags) => this.call("invalidate", [tags]),
      clear: () => this.call("clear", []),
    };
  }

  async pause(ms: number): Promise<void> {
    this.child.kill("SIGSTOP");
    await Bun.sleep(ms);
    this.child.kill("SIGCONT");
  }

  kill(): void {
    this.isClosing = true;
    this.child.kill("SIGKILL");
  }

  /** The end of its input ends the interpreter, which closes the client. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.isClosing = true;
    await this.child.stdin.end();
    await this.child.exited;
  }

  private send(message: object): void {
    if (this.isClosing) return;
    void this.child.stdin.write(`${JSON.stringify(message)}\n`);
    void this.child.stdin.flush();
  }

  private async read(): Promise<void> {
    for await (const line of createInterface(Readable.from(this.child.stdout))) {
      const { call, question, values, result, error } = JSON.parse(line) as Message;
      const { resolve, reject, callback } = this.calls.get(call)!;
      if (question !== undefined) void this.answer(question, async () => callback!(...values));
      else if (this.calls.delete(call) && error) reject(new MufakatError(error.code, error.message, error));
      else resolve(result);
    }
    if (!this.isClosing) throw new Error(`The ${this.kind} Python client has ended by itself.`);
  }

  private async answer(question: number, callback: () => Promise<unknown>): Promise<void> {
    try {
      this.send({ question, result: await callback() });
    } catch (error) {
      const { code, message, retryable } = error as MufakatError;
      this.send({ question, error: { code, message, retryable } });
    }
  }
}
