import type { Operation, OperationInput, OperationOutput } from "../../api/operation.ts";
import { assert } from "../../kernel/assert.ts";
import { apiErrorOf } from "../cluster/control-group.ts";
import { cacheOperations } from "../cache/operations.ts";
import { clusterOperations } from "../cluster/operations.ts";
import type { HandlerTools, Register, RunContext } from "./handler.ts";
import { ledgerOperations } from "../ledger/operations.ts";
import { lockOperations } from "../locks/operations.ts";
import { memberOperations } from "../cluster/member-operations.ts";
import { monitorOperations } from "../telemetry/monitor/operations.ts";
import { queueOperations } from "../queues/operations.ts";
import { queueApiError } from "../queues/operations/store.ts";
import { tokenOperations } from "../access/operations.ts";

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
