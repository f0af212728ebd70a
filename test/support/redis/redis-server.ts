import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Redis } from "ioredis";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { runInContainer, type Running } from "./host-container.ts";

export interface ServerOptions {
  /** The executable, if it is not `redis-server`. */
  readonly program?: string | undefined;
  /** The image of a container to run the server in. Without one, the server runs as a process. */
  readonly image?: string | false;
  /** Makes every port and link use TLS, with this self-signed certificate. */
  readonly tls?: { readonly keyFile: string; readonly certificateFile: string } | undefined;
  /** With `tls`: clients must present that certificate too, as Redis demands by default. */
  readonly demandsCertificate?: boolean;
  /** The lines of its configuration file. */
  readonly lines?: readonly string[];
}

/** A Redis server for one test, with its own port and directory. */
export class RedisServer implements AsyncDisposable {
  readonly port = freePorts(1)[0] ?? 0;
  private readonly directory = mkdtempSync(join(tmpdir(), "mufakat-redis-"));
  private running: Running | undefined;

  /** Sentinel and Cluster need a file that they can rewrite. */
  private readonly file = join(this.directory, "redis.conf");

  private constructor(
    private readonly settings: readonly string[],
    private readonly options: ServerOptions,
  ) {
    writeFileSync(this.file, (options.lines ?? []).join("\n"));
  }

  /** @param settings command-line arguments, such as `--maxmemory`, `8mb` */
  static start(...settings: readonly string[]): Promise<RedisServer> {
    return RedisServer.startWith({}, ...settings);
  }

  static async startWith(options: ServerOptions, ...settings: readonly string[]): Promise<RedisServer> {
    const server = new RedisServer(settings, options);
    await server.start();
    return server;
  }

  get url(): string {
    return `redis://127.0.0.1:${this.port}`;
  }

  /** Starts the server. After {@link kill}, it recovers from its disk. @param more further arguments */
  async start(...more: readonly string[]): Promise<void> {
    const { program = "redis-server", image = false, tls, demandsCertificate = false } = this.options;
    const port = tls === undefined ? ["--port", String(this.port)] : tlsSettings(this.port, tls, demandsCertificate);
    const own = [this.file, ...port, "--bind", "127.0.0.1", "--dir", this.directory, "--save", ""];
    const inputs = [...own, ...this.settings, ...more];
    const folders = [this.directory, ...(tls === undefined ? [] : [dirname(tls.keyFile)])];
    this.running = image === false ? runProcess([program, ...inputs]) : await runInContainer(image, inputs, folders);
    const isUp = (): Promise<boolean> =>
      this.ask("PING").then(
        () => true,
        // An error reply means that the server is up, but needs a password or is loading.
        (error: unknown) => error instanceof Error && error.name === "ReplyError",
      );
    await eventually(isUp, { deadlineMs: 10_000, what: "redis-server answers" });
  }

  async kill(): Promise<void> {
    const { running } = this;
    this.running = undefined;
    await running?.kill();
  }

  /** Restarts the server at the same address without its data, from a configuration file with these lines. */
  async startFresh(...lines: readonly string[]): Promise<void> {
    await this.kill();
    rmSync(this.directory, { recursive: true });
    mkdirSync(this.directory);
    writeFileSync(this.file, lines.join("\n"));
    await this.start();
  }

  async signal(signal: NodeJS.Signals): Promise<void> {
    await this.running?.signal(signal);
  }

  /** Sends one command on a new connection. */
  async ask(command: string, ...inputs: (string | number)[]): Promise<unknown> {
    const plain = { retryStrategy: () => null, lazyConnect: true, enableReadyCheck: false, protocol: 2 } as const;
    const files = this.options.tls;
    const tls = files && {
      rejectUnauthorized: false,
      cert: readFileSync(files.certificateFile),
      key: readFileSync(files.keyFile),
    };
    const redis = new Redis({ host: "127.0.0.1", port: this.port, ...plain, ...(tls && { tls }) });
    redis.on("error", () => {});
    try {
      await redis.connect();
      return await redis.call(command, ...inputs);
    } finally {
      redis.disconnect();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

function runProcess(command: string[]): Running {
  const child = Bun.spawn(command, { stdio: ["ignore", "ignore", "ignore"] });
  return {
    signal: async (signal) => child.kill(signal),
    async kill() {
      child.kill("SIGKILL");
      await child.exited;
    },
  };
}

function tlsSettings(
  port: number,
  { keyFile, certificateFile }: NonNullable<ServerOptions["tls"]>,
  demandsCertificate: boolean,
): string[] {
  return [
    ...["--port", "0", "--tls-port", String(port), "--tls-replication", "yes", "--tls-cluster", "yes"],
    ...["--tls-key-file", keyFile, "--tls-cert-file", certificateFile, "--tls-ca-cert-file", certificateFile],
    ...(demandsCertificate ? [] : ["--tls-auth-clients", "no"]),
  ];
}
