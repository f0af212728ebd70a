import { freePorts } from "../free-ports.ts";
import type { NetworkFactory } from "./cluster-network.ts";

export interface Launch {
  readonly id: string;
  readonly program: readonly string[];
  /** The command line after the program. */
  readonly inputs: readonly string[];
  readonly environment: Record<string, string>;
  /** Receives the standard output and the standard error. */
  readonly write: (text: string) => void;
}

export interface NodeChild extends Pick<Bun.Subprocess, "pid" | "exited" | "exitCode" | "signalCode"> {
  kill(signal: NodeJS.Signals): void;
  /** Resolves when all output has been passed on. */
  readonly outputEnded: Promise<unknown>;
}

/** Starts the nodes of a cluster: as real processes, or as simulated ones. */
export interface Launcher {
  ports(count: number): number[];
  /** Replaces the network that the cluster's options choose. */
  readonly network?: NetworkFactory;
  launch(launch: Launch): NodeChild;
}

export const realLauncher: Launcher = {
  ports: freePorts,
  launch({ program, inputs, environment, write }) {
    const child = Bun.spawn([...program, ...inputs], { stdio: ["ignore", "pipe", "pipe"], env: environment });
    return Object.assign(child, {
      outputEnded: Promise.all([passOn(child.stdout, write), passOn(child.stderr, write)]),
    });
  },
};

async function passOn(stream: ReadableStream<Uint8Array>, write: Launch["write"]): Promise<void> {
  const decoder = new TextDecoder();
  for await (const chunk of stream) write(decoder.decode(chunk, { stream: true }));
}
