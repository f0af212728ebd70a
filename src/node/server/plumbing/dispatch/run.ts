import type { OperationOutput } from "../../../../api/operation.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import type { Handlers, Register, Run, RunContext } from "../handlers/handler.ts";

type Handler = (input: unknown, context: RunContext) => Promise<unknown>;

/** Builds the function through which a transport reaches the subsystems' handlers. */
export function createRun(subsystems: readonly Partial<Handlers>[]): Run {
  const handlers = new Map<string, Handler>();
  const register: Register = (operation, handler) => {
    assert(!handlers.has(operation.name), `two handlers for ${operation.name}`);
    // The cast is safe: `run` looks a handler up by the operation that it was registered with.
    handlers.set(operation.name, handler as Handler);
  };
  const run: Run = async (operation, input, context) => {
    const handler = handlers.get(operation.name);
    assert(handler !== undefined, `no handler for ${operation.name}`);
    try {
      return (await handler(input, context)) as OperationOutput<typeof operation>;
    } catch (error) {
      throw subsystems.reduce((failure, subsystem) => subsystem.apiError?.(failure) ?? failure, error);
    }
  };
  for (const subsystem of subsystems) subsystem.handlers?.(register, run);
  return run;
}
