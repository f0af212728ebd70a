/** Runs the rules of `src/troubles` for a page. */
import { isGranted } from "../../api/text/grants.ts";
import type { Caller } from "../../library/client/caller.ts";
import { type CheckDependencies, readObstacles } from "../../troubles/check.ts";
import type { Call } from "../../troubles/listings.ts";
import { type Obstacles, refusalTroubles } from "../../troubles/obstacles.ts";
import type { Subsystem, Trouble } from "../../troubles/trouble.ts";
import { HISTORY_READ, POLL } from "./feed.ts";
import { useInterval, useView } from "./hooks.ts";
import { TICK_MS, type View } from "./live.ts";
import type { Rest } from "./rest.ts";
import { type Scan, useSlowReading } from "./scan.ts";

const CHECK_MS = 2_000;

let latest: { readonly obstacles: Promise<Obstacles>; readonly token: View["token"] } | undefined;

export function callOf(caller: Caller, options: typeof POLL | typeof HISTORY_READ = HISTORY_READ): Call {
  return (name, input) => caller.call(name, input, options);
}

/** Asks every node that answers. The checks that start in one tick share the replies. */
function obstaclesOf({ members, token }: View): Promise<Obstacles> {
  if (latest?.token === token) return latest.obstacles;
  const obstacles = readObstacles(members.flatMap(({ feed }) => (feed ? callOf(feed.caller, POLL) : [])));
  latest = { obstacles, token };
  setTimeout(() => (latest = undefined), TICK_MS / 2);
  return obstacles;
}

/** @param subject the inputs of `check`; a change discards the value */
export function useCheck<Value>(check: (deps: CheckDependencies) => Promise<Value>, subject: unknown): Scan<Value> {
  const view = useView();
  const mayRead: CheckDependencies["mayRead"] = (subsystem, name) => isGranted(view.token, subsystem, name);
  const read = async (caller: Caller, rest: Rest): Promise<Value> =>
    check({ call: rest.byPage(callOf(caller)), obstacles: await obstaclesOf(view), mayRead });
  return useSlowReading(read, { subject, revision: useInterval(CHECK_MS) });
}

/** The troubles of one queue, topic or store. */
export function useTroublesOf(
  subsystem: Subsystem,
  name: string,
  inspect: (deps: CheckDependencies) => Promise<Trouble[]>,
): Scan<readonly Trouble[]> {
  const check = async (deps: CheckDependencies): Promise<Trouble[]> => [
    ...refusalTroubles(deps.obstacles, subsystem).filter((trouble) => trouble.name === name),
    ...(await inspect(deps)),
  ];
  return useCheck(check, [subsystem, name]);
}
