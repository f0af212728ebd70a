// The flags that preload `register`, which child processes inherit.
import { pathToFileURL } from "node:url";
import { warnOnce } from "../../client/warnings.ts";

const BY_NAME =
  /(?<=^|\s)(--import|--require|--preload|-r)(=|\s+)("?)(?:mufakat|@mufakat\/client)\/bullmq\/register\3(?=\s|$)/g;

/**
 * Replaces the package's name in these flags with the path of `register`. A child process would resolve the name from
 * its own working directory, and fail to start outside the application's folder.
 */
export function makePreloadAbsolute(file: string): void {
  const targetOf = (flag: string): string => (flag === "--import" ? pathToFileURL(file).href : file);
  const quoters = {
    NODE_OPTIONS: (text: string) => (/[\s"]/.test(text) ? JSON.stringify(text) : text),
    BUN_OPTIONS: (text: string) => text.replace(/[\s"'\\]/g, "\\$&"),
  };
  for (const [variable, quote] of Object.entries(quoters)) {
    const flags = process.env[variable];
    if (flags) process.env[variable] = flags.replace(BY_NAME, (_, flag: string) => `${flag} ${quote(targetOf(flag))}`);
  }
  const { execArgv } = process;
  for (const [at, argument] of execArgv.entries()) {
    const previous = execArgv[at - 1] ?? "";
    const isWhole = (text: string): boolean => text.match(BY_NAME)?.[0] === text;
    const [flag = ""] = argument.split("=");
    if (isWhole(argument)) execArgv[at] = `${flag}=${targetOf(flag)}`;
    else if (isWhole(`${previous} ${argument}`)) execArgv[at] = targetOf(previous);
  }
}

/**
 * In cluster mode, pm2 ignores an application's NODE_OPTIONS. Such a process stays on Redis and never loads mufakat, so
 * only the application's other processes can print this warning.
 */
export function warnOfNodeOptionsUnderPm2(): void {
  if (!("pm_id" in process.env) || !/bullmq[\\/]+register/.test(process.env["NODE_OPTIONS"] ?? "")) return;
  warnOnce(
    "pm2's cluster mode ignores an application's NODE_OPTIONS, so such processes may use Redis, now or after `pm2 resurrect`. Remove mufakat/bullmq/register from NODE_OPTIONS. Import it in the program, or give its path in `node_args`.",
  );
}
