import { chownSync, cpSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { cli } from "../cli/cli-context.ts";
import { compose, redisImage } from "./docker.ts";
import { withPorts } from "../docs/manual.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { NodeClient } from "../cluster/node-client.ts";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { projectRoot } from "../source-files.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

interface ServiceState {
  readonly name: string;
  readonly containerId: string;
  readonly image: string;
  readonly health: string;
  readonly processId: number;
}

/** Runs a compose file from deploy/ as a separate project on free ports. */
export class ComposeProject implements AsyncDisposable {
  /** Variables for the compose file. */
  variables: Readonly<Record<string, string>> = {};
  /** Stands in for a clone, so that the tests neither read nor change a developer's `deploy/.env`. */
  private readonly clone = temporaryDirectory();
  private readonly keys = join(this.clone.path, "keys");
  private readonly ports = freePorts(5);
  private readonly name = `mufakat-test-${process.pid}-${this.ports[0]}`;

  /** @param image the image for newly created nodes */
  constructor(
    private readonly file: string,
    public image: string,
  ) {
    for (const name of [file, "compose.node.yaml"])
      cpSync(join(projectRoot, "deploy", name), join(this.clone.path, "deploy", name));
    symlinkSync(join(projectRoot, "dist"), join(this.clone.path, "dist"));
  }

  /** Creates the keys as the file's header says. @param joiners further nodes that need a certificate */
  async init(...joiners: readonly string[]): Promise<void> {
    const path = this.keys;
    const nodes = /init \S+ --nodes (\S+)/.exec(readFileSync(join(projectRoot, "deploy", this.file), "utf8"))![1]!;
    for (const inputs of [
      ["init", path, "--nodes", nodes],
      ...joiners.map((id) => ["certs", "issue", id, "--dir", path, "--names", id]),
    ]) {
      const { code, stderr } = await cli(inputs);
      if (code !== 0) throw new Error(stderr);
    }
    for (const name of readdirSync(path))
      if (/^(node|access|genesis)/.test(name)) chownSync(join(path, name), 65_532, -1);
  }

  /** @returns standard output @throws if the command fails */
  run(...inputs: readonly string[]): Promise<string> {
    return this.spawn([...compose, "--file", `deploy/${this.file}`, ...inputs], { MUFAKAT_IMAGE: this.image });
  }

  /**
   * Runs commands of the manual on this project's ports and volumes. Only `deploy/.env` names their image.
   *
   * @returns standard output @throws if the last command fails
   */
  shell(commands: string): Promise<string> {
    const script = withPorts(commands, this.ports)
      .replace("PROJECT=deploy", `PROJECT=${this.name}`)
      .replaceAll(/docker-compose( -p \S+)? -f deploy\/compose.yaml/g, `${compose.join(" ")}$1 -f deploy/${this.file}`)
      .replaceAll("sudo ", "");
    return this.spawn(["bash", "-c", script], { MUFAKAT_URL: `https://127.0.0.1:${this.ports[0]}` });
  }

  private async spawn(command: string[], variables: Readonly<Record<string, string>>): Promise<string> {
    const ports = Object.fromEntries(this.ports.map((port, index) => [`PORT${index + 1}`, String(port)]));
    const project = { COMPOSE_PROJECT_NAME: this.name, REDIS_IMAGE: redisImage(), KEYS: this.keys };
    const child = Bun.spawn(command, {
      cwd: this.clone.path,
      stdout: "pipe",
      stderr: "pipe",
      env: { ...cleanEnvironment(), ...ports, ...project, ...variables, ...this.variables },
    });
    const [stdout, stderr] = await Promise.all([new Response(child.stdout).text(), new Response(child.stderr).text()]);
    if ((await child.exited) !== 0) throw new Error(`${command.join(" ")} failed:\n${stdout}\n${stderr}`);
    return stdout;
  }

  client(node: number): NodeClient {
    const address = `127.0.0.1:${this.ports[node - 1]}`;
    if (this.variables["MUFAKAT_INSECURE"] === "1") return new NodeClient(`http://${address}`);
    const read = (name: string) => readFileSync(join(this.keys, name), "utf8").trim();
    return new NodeClient(`https://${address}`, read("admin.token"), read("ca.pem"));
  }

  /** Returns the state of every service that has a container. */
  async states(): Promise<ServiceState[]> {
    // Tests poll this, and Compose v1 takes far longer to start than `docker`.
    const filter = `label=com.docker.compose.project=${this.name}`;
    const listed = Bun.spawnSync(["docker", "ps", "--all", "--quiet", "--filter", filter]).stdout.toString();
    const ids = listed.split("\n").filter(Boolean);
    if (ids.length === 0) return [];
    const inspected = Bun.spawnSync(["docker", "inspect", ...ids]).stdout.toString();
    const containers = JSON.parse(inspected) as {
      readonly Id: string;
      readonly State: {
        readonly Pid: number;
        readonly Status: string;
        readonly Health?: { readonly Status: string };
      };
      readonly Config: { readonly Image: string; readonly Labels: Readonly<Record<string, string>> };
    }[];
    return containers.map(({ Id, State, Config }) => ({
      name: Config.Labels["com.docker.compose.service"] ?? "",
      containerId: Id,
      image: Config.Image,
      health: State.Status === "running" ? (State.Health?.Status ?? "none") : State.Status,
      processId: State.Pid,
    }));
  }

  async state(service: string): Promise<ServiceState> {
    const state = (await this.states()).find(({ name }) => name === service);
    if (state === undefined) throw new Error(`${service} has no container`);
    return state;
  }

  /** Waits until exactly `services` services are running and all are healthy. */
  async healthy(services: number): Promise<void> {
    let seen = "";
    const probe = async () => {
      const states = await this.states();
      seen = states.map(({ name, health }) => `${name} ${health}`).join(", ");
      return states.length === services && states.every(({ health }) => health === "healthy");
    };
    await eventually(probe, {
      deadlineMs: 60_000,
      intervalMs: 1_000,
      what: () => `${services} healthy services: ${seen}`,
    }).catch(async (error: unknown) => {
      console.error(await this.run("logs", "--no-color", "--tail", "15"));
      throw error;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run("--profile", "five", "down", "--volumes", "--timeout", "1");
    this.clone[Symbol.dispose]();
  }
}
