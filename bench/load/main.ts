import { compare, jobs, serverless, stores, tags, topics } from "./commands/compare.ts";
import { costs } from "./commands/costs.ts";
import { growth } from "./commands/growth.ts";
import { interfaces } from "./commands/interfaces.ts";
import { USAGE, UsageError } from "./commands/options.ts";
import { sizing } from "./commands/sizing.ts";
import { versions } from "./commands/versions.ts";

const COMMANDS = new Map([
  ["compare", compare],
  ["jobs", jobs],
  ["serverless", serverless],
  ["tags", tags],
  ["topics", topics],
  ["stores", stores],
  ["interfaces", interfaces],
  ["versions", versions],
  ["costs", costs],
  ["sizing", sizing],
  ["growth", growth],
]);

// Without these handlers, a signal would skip the exit handlers that stop the servers.
process.once("SIGHUP", () => process.exit(129));
process.once("SIGINT", () => process.exit(130));
process.once("SIGTERM", () => process.exit(143));

const [name = "", ...flags] = process.argv.slice(2);
try {
  const command = COMMANDS.get(name);
  if (process.argv.includes("--help")) console.log(USAGE);
  else if (command === undefined) throw new UsageError(USAGE);
  else await command(flags);
} catch (error) {
  console.error(error instanceof UsageError ? error.message : error);
  process.exit(error instanceof UsageError ? 64 : 1);
}
// Third-party clients keep timers after they are closed.
process.exit();
