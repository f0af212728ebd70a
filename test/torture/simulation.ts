import type { SimulatedLauncher } from "../support/simulated/launcher.ts";
import type { SimProcess, World } from "../support/simulated/world.ts";
import type { Hosts } from "./hosts.ts";

/** What a run uses instead of real processes. */
export interface Simulation {
  readonly launcher: SimulatedLauncher;
  readonly clients: SimulatedClients;
}

/** One client's program, and the process that runs it now. */
export interface ClientProgram {
  readonly name: string;
  readonly isKillable: boolean;
  readonly process: SimProcess;
  /** Runs the program again, in a new process. */
  restart(): void;
}

/** Gives each client a simulated process, so that faults can strike it. */
export class SimulatedClients implements Hosts {
  /** The programs that have not returned yet. */
  readonly running = new Set<ClientProgram>();

  constructor(private readonly world: World) {}

  run(name: string, main: () => Promise<void>, { isKillable = true } = {}): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const start = (): SimProcess => {
      const process = this.world.spawn(name);
      const run = async (): Promise<void> => {
        await main().then(resolve, reject);
        this.running.delete(program);
      };
      process.after(0, () => void run());
      return process;
    };
    const program = { name, isKillable, process: start(), restart: () => void (program.process = start()) };
    this.running.add(program);
    return promise;
  }
}
