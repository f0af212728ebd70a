import type { Target } from "../../../src/cli/support/definition/command-line.ts";
import { kebabCase } from "../../../src/node/settings/setting.ts";

interface CommandInTree {
  /** The command's full name, such as `lock ls`. */
  readonly name: string;
  /** The visible flags, such as `--fencing-token`. */
  readonly flags: readonly string[];
  /** The flags that take a value, such as `["--delay", "SECONDS"]`. */
  readonly placeholders: readonly (readonly [string, string])[];
}

export function commandsUnder(target: Target, path: readonly string[] = []): CommandInTree[] {
  if ("getAllEntries" in target) {
    return target.getAllEntries().flatMap((entry) => commandsUnder(entry.target, [...path, entry.name.original]));
  }
  const flags = Object.entries(target.parameters.flags ?? {}).filter(([, flag]) => !("hidden" in flag && flag.hidden));
  const placeholders = flags.flatMap(([name, flag]) =>
    "placeholder" in flag && flag.placeholder !== undefined
      ? [[`--${kebabCase(name)}`, flag.placeholder] as const]
      : [],
  );
  return [{ name: path.join(" "), flags: flags.map(([name]) => `--${kebabCase(name)}`), placeholders }];
}
