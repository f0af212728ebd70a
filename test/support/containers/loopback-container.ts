import { GenericContainer } from "testcontainers";

/** By itself, testcontainers publishes a port on all of the machine's addresses. */
export class LoopbackContainer extends GenericContainer {
  /** Publishes the container's port on 127.0.0.1 only. */
  withLoopbackPort(container: number, host: number): this {
    this.withExposedPorts({ container, host });
    this.hostConfig.PortBindings = {
      ...this.hostConfig.PortBindings,
      [`${container}/tcp`]: [{ HostIp: "127.0.0.1", HostPort: String(host) }],
    };
    return this;
  }
}
