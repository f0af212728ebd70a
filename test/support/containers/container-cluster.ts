import {
  getContainerRuntimeClient,
  Network,
  type StartedNetwork,
  type StartedTestContainer,
  Wait,
} from "testcontainers";
import { configureTestcontainers } from "./docker.ts";
import { LoopbackContainer } from "./loopback-container.ts";
import { eventually } from "../eventually.ts";
import { freePorts } from "../free-ports.ts";
import { NodeClient } from "../cluster/node-client.ts";
import type { RootStatus } from "../cluster/process-cluster.ts";

/** Nodes in containers that reach each other by name on a private network. */
export class ContainerCluster implements AsyncDisposable {
  readonly ids: readonly string[];
  private readonly ports = new Map<string, number>();
  private readonly containers = new Map<string, StartedTestContainer>();

  private constructor(
    size: number,
    private readonly network: StartedNetwork,
  ) {
    this.ids = Array.from({ length: size }, (_, index) => `node${index + 1}`);
    // Ports that Docker assigns change on restart.
    for (const [index, port] of freePorts(size).entries()) this.ports.set(this.ids[index] ?? "", port);
  }

  /** Starts `size` nodes and waits until all are healthy. */
  static async start(image: string, size: number): Promise<ContainerCluster> {
    configureTestcontainers();
    const cluster = new ContainerCluster(size, await new Network().start());
    try {
      const started = await Promise.allSettled(cluster.ids.map((id) => cluster.startNode(image, id)));
      // Throw only after all starts have settled: a container that is still starting cannot be removed.
      for (const outcome of started) if (outcome.status === "rejected") throw outcome.reason;
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  client(id: string): NodeClient {
    return new NodeClient(`http://127.0.0.1:${this.ports.get(id)}`);
  }

  others(id: string): string[] {
    return this.ids.filter((other) => other !== id);
  }

  /** Waits until the nodes agree on a leader among them. */
  leader(ids: readonly string[] = this.ids): Promise<string> {
    const agreed = async () => {
      const answers = await Promise.all(
        ids.map((id) => this.client(id).call<RootStatus>("GET", "/", { timeoutMs: 2_000 })),
      );
      const [first] = answers.map(({ body }) => body.leader);
      const all = answers.every(({ body }) => body.leader === first);
      return all && first !== null && first !== undefined && ids.includes(first) ? first : undefined;
    };
    return eventually(agreed, { deadlineMs: 60_000, what: `a leader among ${ids.join(", ")}` });
  }

  /**
   * Sends a signal to a node. To pause one, send SIGSTOP: under cgroup v1, `docker pause` sometimes fails on a busy
   * machine with "unable to freeze" (moby/moby#48205), and can hang if a health check starts at the same moment.
   */
  async signal(id: string, signal: "SIGKILL" | "SIGSTOP" | "SIGCONT"): Promise<void> {
    const container = (await getContainerRuntimeClient()).container.getById(this.containers.get(id)?.getId() ?? "");
    await container.kill({ signal });
  }

  /** Disconnects a node from the network, which also makes its published port unreachable. */
  async disconnect(id: string): Promise<void> {
    const network = (await getContainerRuntimeClient()).network.getById(this.network.getId());
    await network.disconnect({ Container: this.containers.get(id)?.getId() ?? "" });
  }

  async connect(id: string): Promise<void> {
    const network = (await getContainerRuntimeClient()).network.getById(this.network.getId());
    const endpoint = { Aliases: [id] };
    await network.connect({ Container: this.containers.get(id)?.getId() ?? "", EndpointConfig: endpoint });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.containers.values()].map((container) => container.stop({ timeout: 0 })));
    await this.network.stop();
  }

  private async startNode(image: string, id: string): Promise<void> {
    const peers = this.ids.map((peer) => `${peer}=${peer}:9001`).join(",");
    const container = await new LoopbackContainer(image)
      .withEnvironment({ MUFAKAT_ID: id, MUFAKAT_PEERS: peers, MUFAKAT_INSECURE: "1" })
      .withNetwork(this.network)
      .withNetworkAliases(id)
      .withLoopbackPort(8001, this.ports.get(id) ?? 0)
      .withWaitStrategy(Wait.forHealthCheck())
      .withStartupTimeout(90_000)
      .start();
    this.containers.set(id, container);
  }
}
