/** Defines a command that contacts a cluster. */
import type { Command } from "@stricli/core";
import type { Caller, CallOptions } from "../../../library/client/caller.ts";
import type { Input, OperationName, Output } from "../../../library/client/operations.ts";
import { nodeCaller } from "../../../node/server/plumbing/outgoing/node-client.ts";
import type { CliContext } from "../../context.ts";
import { CliError } from "../cli-error.ts";
import { callCluster, clusterClient } from "../cluster/cluster-client.ts";
import { findLedger } from "../cluster/find-ledger.ts";
import { command, type CommandContext, type CommandDefinition, type FlagValues } from "./command.ts";
import { type Argument, clusterFlags, type FlagDefinitions, type TargetFlags } from "./flags.ts";
import { type ClusterTarget, clusterTarget } from "../cluster/target.ts";

export interface ClientContext<Flags = unknown> extends CommandContext<Flags> {
  /** The addresses and credentials, from the flags or the environment. @throws {StartError} */
  target(): ClusterTarget;
  /** The command's one client, which is created on first use. @throws {StartError} */
  client(): Caller;
  /** Runs one operation on the cluster. @throws {CliError} with the node's error code, or `unreachable` */
  call<Name extends OperationName>(name: Name, input: Input<Name>, options?: CallOptions): Promise<Output<Name>>;
}

/** Adds `--url`, `--ca` and `--token-file`. */
export function clientCommand<const Flags extends FlagDefinitions, const Args extends readonly Argument[] = []>(
  definition: CommandDefinition<Flags, Args, ClientContext<FlagValues<Flags>>>,
): Command<CliContext> {
  return command<FlagDefinitions, Args>({
    ...definition,
    flags: { ...definition.flags, ...clusterFlags },
    run(context, ...values) {
      const { url, ca, tokenFile, ...own } = context.flags as TargetFlags;
      const target = (): ClusterTarget => clusterTarget({ url, ca, tokenFile }, context.environment, context.warn);
      let caller: Caller | undefined;
      const client = (): Caller => (caller ??= clusterClient(target()));
      let validator: Caller | undefined;
      const call: ClientContext["call"] = async (name, input, options) => {
        if (validator !== undefined && name.startsWith("ledger.")) return callCluster(validator, name, input, options);
        try {
          return await callCluster(client(), name, input, options);
        } catch (error) {
          if (!(error instanceof CliError) || error.code !== "no_ledger") throw error;
          // The validators may be reachable only through a relay by the node that answered `no_ledger`.
          validator = nodeCaller(await findLedger(target(), error));
          return callCluster(validator, name, input, options);
        }
      };
      return definition.run({ ...context, flags: own as FlagValues<Flags>, target, client, call }, ...values);
    },
  });
}
