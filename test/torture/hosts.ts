/** Where the clients of a run execute. */
export interface Hosts {
  /**
   * Runs the program of one client. In a simulated run it gets a process of its own, which faults pause, cut off and
   * kill. A killed program stops at its next `await`, and `main` is called again.
   *
   * @param options a program that must record the outcome of each request is not killable
   * @returns when `main` has returned
   */
  run(name: string, main: () => Promise<void>, options?: { readonly isKillable?: boolean }): Promise<void>;
}

/** On real processes, all clients run in the process of the test, and no fault strikes them. */
export const thisProcess: Hosts = { run: (_name, main) => main() };
