import { chmodSync, existsSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

/** The part of the pg package's client that the tests use. */
export interface Database {
  connect(): Promise<void>;
  query(sql: string, values?: readonly unknown[]): Promise<{ rows: Record<string, unknown>[] }>;
  end(): Promise<void>;
}

/** The folder of `initdb` and `postgres`. Debian keeps them off the PATH. */
export function postgresFolder(): string | undefined {
  const debian = "/usr/lib/postgresql";
  const installed = existsSync(debian)
    ? [...new Bun.Glob("*/bin/initdb").scanSync({ cwd: debian, absolute: true })]
    : [];
  const initdb = Bun.which("initdb") ?? installed.toSorted().at(-1);
  return initdb && dirname(initdb);
}

/** Creates the database `postgres` of the user `test` in a directory. @returns the command that serves it */
export function createDatabase(cwd: string, port: number): string[] {
  // PostgreSQL refuses to run as root.
  const user = process.getuid?.() === 0 ? ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] : [];
  if (user.length > 0) chmodSync(cwd, 0o1777);
  const program = (name: string): string[] => [...user, join(postgresFolder() ?? "", name), "-D", join(cwd, "data")];
  const initdb = ["--username=test", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync"];
  const { success, stderr } = Bun.spawnSync([...program("initdb"), ...initdb], { cwd });
  if (!success) throw new Error(`initdb failed: ${stderr.toString()}`);
  return [...program("postgres"), "-h", "127.0.0.1", "-p", String(port), "-k", ""];
}

/** A PostgreSQL process for one test file, with its own port and directory. */
export class PostgresServer implements AsyncDisposable {
  private readonly port = freePorts(1)[0] ?? 0;
  private readonly directory = temporaryDirectory();
  private readonly connections: Database[] = [];
  private process: Bun.Subprocess | undefined;

  static async start(): Promise<PostgresServer> {
    const server = new PostgresServer();
    try {
      await server.start();
      return server;
    } catch (error) {
      await server[Symbol.asyncDispose]();
      throw error;
    }
  }

  get url(): string {
    return `postgres://test@127.0.0.1:${this.port}/postgres`;
  }

  /** Opens a connection, which disposal closes. */
  async connect(): Promise<Database> {
    const { Client } = createRequire(import.meta.url)("pg") as { Client: new (url: string) => Database };
    const connection = new Client(this.url);
    await connection.connect();
    this.connections.push(connection);
    return connection;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.connections.map((connection) => connection.end()));
    // An immediate shutdown, which also ends the server's other processes.
    this.process?.kill("SIGQUIT");
    await this.process?.exited;
    this.directory[Symbol.dispose]();
  }

  private async start(): Promise<void> {
    const { path: cwd } = this.directory;
    this.process = Bun.spawn([...createDatabase(cwd, this.port), "-F"], { cwd, stdio: ["ignore", "ignore", "ignore"] });
    await eventually(() => this.connect(), { what: "PostgreSQL to answer" });
  }
}
