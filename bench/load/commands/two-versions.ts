import { existsSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../../../test/support/source-files.ts";
import { findPeers } from "../peers/installed.ts";
import { type Circumstances, nodeVersion, recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import type { Result, takeTurns } from "../rounds/rounds.ts";
import { Stage } from "../rounds/stage.ts";
import type { Contender, Workload } from "../rounds/workload.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { workloadGroups } from "../workloads/list.ts";
import { type Options, UsageError } from "./options.ts";

/** A load that both versions can take. */
export interface Match {
  readonly title: string;
  readonly workload: Workload;
  readonly contender: Contender;
}

/** This checkout's executable, and another checkout's. Each is driven through its own client library. */
export class TwoVersions {
  readonly circumstances: Circumstances;
  /** The loads that `matches` has passed over, each with its reason. */
  readonly skipped: string[] = [];
  /** Whether one of them only lacked a program on this machine. */
  lacksProgram = false;
  private readonly programs: Record<"before" | "after", [string]>;
  private readonly disk: readonly string[];

  /** @param commit the commit of the other checkout, if that has no history of its own */
  constructor(
    private readonly checkout: string,
    private readonly options: Options,
    commit?: string,
  ) {
    const { before, after } = (this.programs = {
      before: [builtExecutable(checkout)],
      after: [builtExecutable(projectRoot)],
    });
    const builds = { before: versionOfBuild(before, checkout, commit), after: versionOfBuild(after) };
    this.circumstances = recordCircumstances({ ...builds, node: nodeVersion() }, options);
    this.disk = slowDisk(options.diskMs);
  }

  /** The chosen contenders of each workload, as far as both versions can run them on this machine. */
  matches(choose: (workload: Workload) => readonly Contender[]): Match[] {
    const olderBuild = this.circumstances.versions["before"] ?? "";
    const matches: Match[] = [];
    for (const workload of workloadGroups(this.options.only).flat()) {
      for (const contender of choose(workload)) {
        const title = `${workload.title}; ${contender.name}`;
        const tooOld = reasonOfAge(contender, olderBuild);
        const obstacle = tooOld ?? reasonOfNeeds(contender);
        if (obstacle === undefined) matches.push({ title, workload, contender });
        else this.skipped.push(`${title}: ${obstacle}`);
        this.lacksProgram ||= obstacle !== tooOld;
      }
    }
    return matches;
  }

  /** Measures on new servers of each version. The older version's result comes first. */
  async run({ workload, contender }: Match, measure: typeof takeTurns): Promise<Result[]> {
    const { options, programs, disk } = this;
    await using older = new Stage(programs.before, disk, options.isQuick, this.checkout);
    await using newer = new Stage(programs.after, disk, options.isQuick);
    return await measure(
      workload,
      [
        { contender, stage: older },
        { contender, stage: newer },
      ],
      options,
    );
  }
}

/** @throws if the checkout has not been built */
export function builtExecutable(checkout: string): string {
  const executable = join(checkout, "dist/mufakat");
  if (!existsSync(executable)) throw new UsageError(`${executable} is missing: run \`npm run build\` in ${checkout}`);
  return executable;
}

export function reasonOfAge(
  { since }: { readonly since?: string | undefined },
  olderBuild: string,
): string | undefined {
  const [version = ""] = olderBuild.split(" ");
  return since !== undefined && Bun.semver.order(version, since) < 0 ? `it needs mufakat ${since}` : undefined;
}

function reasonOfNeeds({ needs }: Contender): string | undefined {
  const missing = needs.find((peer) => !(peer in findPeers(needs, "working").versions));
  return missing === undefined ? undefined : `it needs \`${missing}\` on the PATH`;
}
