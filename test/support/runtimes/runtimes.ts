/** Starts programs that use the built package under Node, Bun, Deno and workerd. */
import { cpSync, existsSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { buildLibrary } from "../../../deploy/build/npm/library.ts";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { projectRoot } from "../source-files.ts";

export const DENO: string = join(projectRoot, "node_modules/.bin/deno");
const WORKERD = join(projectRoot, "node_modules/.bin/workerd");

/** One `node` of each major version from 26 on, among those on the PATH and in the folders of MUFAKAT_TEST_NODE_PATH. */
export function installedNodes(): Map<string, string> {
  const folders = [process.env["PATH"], process.env["MUFAKAT_TEST_NODE_PATH"]].flatMap(
    (list) => list?.split(delimiter) ?? [],
  );
  const nodes = new Map<string, string>();
  for (const path of new Set(
    folders
      .filter(Boolean)
      .map((folder) => join(folder, "node"))
      .filter((file) => existsSync(file)),
  )) {
    const major = Number(/^v(\d+)/.exec(Bun.spawnSync([path, "--version"]).stdout.toString())?.[1]);
    if (major >= 26 && !nodes.has(`Node ${major}`)) nodes.set(`Node ${major}`, path);
  }
  return nodes;
}

/** Builds a copy of the package, so that no test depends on the state of dist/. Programs in `folder` import it by name. */
export async function buildPackage(folder: string): Promise<void> {
  cpSync(join(projectRoot, "package.json"), join(folder, "package.json"));
  symlinkSync(join(projectRoot, "node_modules"), join(folder, "node_modules"));
  await buildLibrary(folder);
}

/** Bundles a program into `folder`, except for its imports of the package. @returns the bundle's path */
export async function bundle(folder: string, entry: string): Promise<string> {
  const options = {
    outdir: folder,
    target: "browser",
    external: ["mufakat", "node:*"],
  } satisfies Partial<Bun.BuildConfig>;
  return (await Bun.build({ ...options, entrypoints: [join(projectRoot, entry)] })).outputs[0]!.path;
}

/** A program that serves HTTP. */
export class Server implements AsyncDisposable {
  output = "";

  private constructor(
    readonly url: string,
    readonly child: Bun.Subprocess<"ignore", "pipe", "pipe">,
  ) {
    for (const stream of [child.stdout, child.stderr]) {
      void stream.pipeTo(new WritableStream({ write: (bytes) => void (this.output += Buffer.from(bytes).toString()) }));
    }
  }

  static async start(
    command: (port: number) => string[],
    variables: Record<string, string> = {},
    port = freePorts(1)[0]!,
  ): Promise<Server> {
    const env = { ...cleanEnvironment(), DENO_NO_UPDATE_CHECK: "1", ...variables };
    const child = Bun.spawn(command(port), { env, stdio: ["ignore", "pipe", "pipe"], detached: true });
    const server = new Server(`http://127.0.0.1:${port}`, child);
    const hasSettled = async () => child.exitCode !== null || (await server.fetch("/started")).status > 0;
    await eventually(hasSettled, { deadlineMs: 60_000, what: () => `a server: ${server.output}` });
    if (child.exitCode !== null) throw new Error(`The server has ended: ${server.output}`);
    return server;
  }

  /**
   * Bundles a module as Wrangler does, and serves it. With `variables`, the worker gets Node compatibility and
   * `process.env`. Otherwise it has none of Node's APIs.
   */
  static async onWorkerd(path: string, variables?: Record<string, string>, fixedPort?: number): Promise<Server> {
    const conditions = ["workerd", "worker", "browser"];
    const { outputs } = await Bun.build({ entrypoints: [path], target: "browser", conditions, external: ["node:*"] });
    await Bun.write(`${path}.worker`, outputs[0]!);
    const bindings = Object.entries(variables ?? {}).map(([name, text]) => `(name = "${name}", text = "${text}")`);
    const worker = `
      modules = [(name = "main", esModule = embed "${path.split("/").at(-1)}.worker")],
      compatibilityDate = "2025-04-01",
      compatibilityFlags = [${variables === undefined ? "" : '"nodejs_compat"'}],
      bindings = [${bindings.join(", ")}]`;
    return Server.start(
      (port) => {
        const configuration = `using Workerd = import "/workerd/workerd.capnp";
        const config :Workerd.Config = (
          services = [(name = "main", worker = (${worker})), (name = "internet", network = (allow = ["local"]))],
          sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")]);`;
        writeFileSync(`${path}.capnp`, configuration);
        return [WORKERD, "serve", `${path}.capnp`];
      },
      {},
      fixedPort,
    );
  }

  readonly fetch = (path: string, init?: RequestInit): Promise<Response> =>
    fetch(this.url + path, { ...init, keepalive: false });

  /** Signals the whole group: the launchers of Deno and workerd start a child that would outlive them. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.child.exitCode === null && this.child.signalCode === null) process.kill(-this.child.pid, "SIGKILL");
    await this.child.exited;
  }
}
