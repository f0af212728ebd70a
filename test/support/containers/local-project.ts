import { $ } from "bun";
import { NodeClient } from "../cluster/node-client.ts";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { nodeImage, redisImage, removeImage } from "./docker.ts";
import { writeDownload } from "./download.ts";

interface Container {
  readonly Id: string;
  readonly RestartCount: number;
  readonly State: { readonly Running: boolean; readonly Health: { readonly Status: string } };
  readonly NetworkSettings: { readonly Ports: Record<string, { HostIp: string; HostPort: string }[] | null> };
}

/** Runs deploy/local/compose.yaml from a fresh download, as a separate project on free ports. */
export class LocalProject implements AsyncDisposable {
  readonly download = temporaryDirectory();
  ports: readonly number[] = freePorts(3);
  readonly name: string = `mufakat-test-local-${process.pid}-${this.ports[0]}`;

  constructor(
    private readonly compose: readonly string[],
    readonly variables: Record<string, string>,
  ) {
    writeDownload(this.download.path);
  }

  /** @returns standard output @throws if Compose fails */
  async run(...inputs: readonly string[]): Promise<string> {
    const ports = Object.fromEntries(this.ports.map((port, index) => [`PORT${index + 1}`, String(port)]));
    const project = { COMPOSE_PROJECT_NAME: this.name, NODE_IMAGE: nodeImage(), REDIS_IMAGE: redisImage() };
    const { exitCode, stdout, stderr } = await $`${[...this.compose, "-f", "deploy/local/compose.yaml", ...inputs]}`
      .cwd(this.download.path)
      .env({ ...cleanEnvironment(), ...ports, ...project, ...this.variables })
      .nothrow()
      .quiet();
    if (exitCode !== 0) throw new Error(`${inputs.join(" ")} failed:\n${stdout.toString()}\n${stderr.toString()}`);
    return stdout.toString();
  }

  async up(...flags: readonly string[]): Promise<void> {
    await this.run("up", "-d", ...flags);
    await this.healthy();
  }

  /** Waits for the three nodes and Redis. */
  async healthy(): Promise<void> {
    const probe = async (): Promise<boolean> =>
      (await this.containers()).filter(({ State }) => State.Running && State.Health.Status === "healthy").length === 4;
    try {
      await eventually(probe, { deadlineMs: 120_000, intervalMs: 1_000, what: "four healthy containers" });
    } catch (error) {
      console.error(await this.run("logs", "--no-color", "--tail", "15"));
      throw error;
    }
  }

  async containers(): Promise<Container[]> {
    const ids = await $`docker ps --all --quiet --filter label=com.docker.compose.project=${this.name}`.text();
    return (await $`docker inspect ${ids.trim().split("\n")}`.json()) as Container[];
  }

  url(node: number): string {
    return `http://127.0.0.1:${this.ports[node - 1]}`;
  }

  client(node: number): NodeClient {
    return new NodeClient(this.url(node));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run("down", "--volumes", "--timeout", "1");
    removeImage(`${this.name}:dev`);
    this.download[Symbol.dispose]();
  }
}
