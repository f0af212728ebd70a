/** Faults of the clients, which only a simulated run can inject. */
import type { ClientProgram } from "../simulation.ts";
import { secondsOf, type Strike } from "./strike.ts";

/** The detail of a fault that struck nothing, because no load has a client that it could strike. */
export const NO_CLIENT = "no client";

/** @param begin starts the fault, and returns a function that ends it */
function strikeClient(
  kind: string,
  begin: (program: ClientProgram) => () => void,
  isFit: (program: ClientProgram) => boolean = () => true,
): Strike {
  return async (striker, fault, prng) => {
    const programs = [...(striker.tools.clients?.running ?? [])].filter(isFit);
    // The clients that use the library have more to lose than those that send single requests.
    const libraries = programs.filter(({ isKillable }) => isKillable);
    const choice = libraries.length > 0 && prng.chance(0.8) ? libraries : programs;
    if (choice.length === 0) return { nodes: [], detail: NO_CLIENT };
    const program = prng.pick(choice);
    const detail = striker.announce(kind, `${program.name} for ${secondsOf(fault)} s`);
    const end = begin(program);
    await striker.wait(fault.lastsMs);
    end();
    return { nodes: [], detail };
  };
}

export const pauseClient: Strike = strikeClient("client-pause", ({ process }) => {
  process.isPaused = true;
  return () => process.resume();
});

export const cutClient: Strike = strikeClient("client-cut", ({ process }) => {
  process.isCutOff = true;
  return () => process.reconnect();
});

export const killClient: Strike = strikeClient(
  "client-kill",
  (program) => {
    program.process.end();
    return () => program.restart();
  },
  ({ isKillable }) => isKillable,
);
