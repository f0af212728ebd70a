import type { Operation, OperationInput, OperationOutput } from "../api/operation.ts";
import { assert } from "../kernel/assert.ts";
import { apiErrorOf } from "./control-group.ts";
import { cacheOperations } from "./operations/cache.ts";
import { clusterOperations } from "./operations/cluster.ts";
import type { HandlerTools, Register, RunContext } from "./operations/handler.ts";
import { ledgerOperations } from "./operations/ledger.ts";
import { lockOperations } from "./operations/locks.ts";
import { memberOperations } from "./operations/members.ts";
import { monitorOperations } from "./operations/monitor.ts";
import { queueOperations } from "./operations/queues.ts";
import { queueApiError } from "./operations/queues/store.ts";
import { tokenOperations } from "./operations/tokens.ts";

/**
 * Executes an operation whose input has been validated.
 *
 * @throws {ApiError} for every expected failure
 */
export type Run = <O extends Operation>(
  operation: O,
  input: OperationInput<O>,
  context: RunContext,
) => Promise<OperationOutput<O>>;

type Handler = (input: unknown, context: RunContext) => Promise<unknown>;

/** Builds the dispatcher through which a transport reaches the handlers in `operations/`. */
export function createRun(tools: HandlerTools): Run {
  const handlers = new Map<string, Handler>();
  const register: Register = (operation, handler) => {
    assert(!handlers.has(operation.name), `two handlers for ${operation.name}`);
    // The cast is safe: `run` looks a handler up by the operation that it was registered with.
    handlers.set(operation.name, handler as Handler);
  };
  lockOperations(register, tools);
  clusterOperations(register, tools);
  memberOperations(register, tools);
  queueOperations(register, tools);
  cacheOperations(register, tools);
  ledgerOperations(register, tools);
  tokenOperations(register, tools);
  monitorOperations(register, tools, (operation, input) => run(operation, input, {}));

  const run: Run = async (operation, input, context) => {
    const handler = handlers.get(operation.name);
    assert(handler !== undefined, `no handler for ${operation.name}`);
    try {
      return (await handler(input, context)) as OperationOutput<typeof operation>;
    } catch (error) {
      throw queueApiError(apiErrorOf(error, tools.group));
    }
  };
  return run;
}
