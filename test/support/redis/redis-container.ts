import { getContainerRuntimeClient, type StartedTestContainer, Wait } from "testcontainers";
import { configureTestcontainers, redisImage } from "../containers/docker.ts";
import { LoopbackContainer } from "../containers/loopback-container.ts";
import { freePorts } from "../free-ports.ts";
import { has } from "../needs.ts";
import { RedisServer } from "./redis-server.ts";

/** A Redis that a test can kill, pause and restart from its disk. */
export interface FaultyRedis extends AsyncDisposable {
  readonly url: string;
  start(): Promise<void>;
  kill(): Promise<void>;
  /** Freezes the server without closing its connections. */
  pause(): Promise<void>;
  resume(): Promise<void>;
}

/** Starts Redis in a container. Without Docker it starts a process, and the run reports the unmet need. */
export function startFaultyRedis(...settings: readonly string[]): Promise<FaultyRedis> {
  return has("docker") ? RedisContainer.launch(settings) : RedisProcess.launch(settings);
}

class RedisProcess implements FaultyRedis {
  private constructor(private readonly server: RedisServer) {}

  static async launch(settings: readonly string[]): Promise<RedisProcess> {
    return new RedisProcess(await RedisServer.start(...settings));
  }

  get url(): string {
    return this.server.url;
  }

  start = () => this.server.start();
  kill = () => this.server.kill();

  async pause(): Promise<void> {
    await this.server.signal("SIGSTOP");
  }

  async resume(): Promise<void> {
    await this.server.signal("SIGCONT");
  }

  [Symbol.asyncDispose] = () => this.server[Symbol.asyncDispose]();
}

class RedisContainer implements FaultyRedis {
  private constructor(
    readonly url: string,
    private readonly container: StartedTestContainer,
  ) {}

  static async launch(settings: readonly string[]): Promise<RedisContainer> {
    configureTestcontainers();
    // A port that Docker assigns changes on restart.
    const [port = 0] = freePorts(1);
    const container = await new LoopbackContainer(redisImage())
      .withCommand(["redis-server", "--protected-mode", "no", "--save", "", ...settings])
      .withLoopbackPort(6379, port)
      .withWaitStrategy(Wait.forLogMessage(/Ready to accept connections/))
      .start();
    return new RedisContainer(`redis://127.0.0.1:${port}`, container);
  }

  async start(): Promise<void> {
    await (await this.handle()).start();
  }

  async kill(): Promise<void> {
    await (await this.handle()).kill({ signal: "SIGKILL" });
  }

  /** Sends a signal, because under cgroup v1 `docker pause` sometimes fails on a busy machine. */
  async pause(): Promise<void> {
    await (await this.handle()).kill({ signal: "SIGSTOP" });
  }

  async resume(): Promise<void> {
    await (await this.handle()).kill({ signal: "SIGCONT" });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.container.stop({ timeout: 0 });
  }

  private async handle() {
    return (await getContainerRuntimeClient()).container.getById(this.container.getId());
  }
}
