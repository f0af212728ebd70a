import { existsSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../../../test/support/source-files.ts";
import { findPeers } from "../peers/installed.ts";
import { type Circumstances, recordCircumstances, versionOfBuild } from "../report/circumstances.ts";
import { Stage } from "../rounds/stage.ts";
import type { Contender, Workload } from "../rounds/workload.ts";
import { slowDisk } from "../servers/slow-disk.ts";
import { workloadGroups } from "../workloads/list.ts";
import { type Options, UsageError } from "./options.ts";

/** A load that both versions can take, and their stages. */
export interface Match {
  readonly title: string;
  readonly workload: Workload;
  readonly contender: Contender;
  readonly stages: readonly [before: Stage, after: Stage];
}

/** This checkout's executable, and another checkout's. This checkout's clients drive both, except under Node. */
export class TwoVersions {
  readonly circumstances: Circumstances;
  /** The loads that `matches` has passed over, each with its reason. */
  readonly skipped: string[] = [];
  /** Whether one of them only lacked a program on this machine. */
  lacksProgram = false;
  private readonly programs: Record<"before" | "after", [string]>;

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
    this.circumstances = recordCircumstances(builds, options);
  }

  async *matches(): AsyncGenerator<Match> {
    const { options, programs, circumstances } = this;
    const disk = slowDisk(options.diskMs);
    for (const group of workloadGroups(options.only)) {
      await using before = new Stage(programs.before, disk, options.isQuick, this.checkout);
      await using after = new Stage(programs.after, disk, options.isQuick);
      for (const workload of group) {
        for (const contender of workload.contenders.filter(({ isOurs }) => isOurs)) {
          const title = `${workload.title}; ${contender.name}`;
          const tooOld = reasonOfAge(contender, circumstances.versions["before"] ?? "");
          const obstacle = tooOld ?? reasonOfNeeds(contender);
          if (obstacle === undefined) yield { title, workload, contender, stages: [before, after] };
          else this.skipped.push(`${title}: ${obstacle}`);
          this.lacksProgram ||= obstacle !== tooOld;
        }
      }
    }
  }
}

/** @throws if the checkout has not been built */
export function builtExecutable(checkout: string): string {
  const executable = join(checkout, "dist/mufakat");
  if (!existsSync(executable)) throw new UsageError(`${executable} is missing: run \`npm run build\` in ${checkout}`);
  return executable;
}

export function reasonOfAge({ since }: Contender, olderBuild: string): string | undefined {
  const [version = ""] = olderBuild.split(" ");
  return since !== undefined && Bun.semver.order(version, since) < 0 ? `it needs mufakat ${since}` : undefined;
}

function reasonOfNeeds({ needs }: Contender): string | undefined {
  const missing = needs.find((peer) => !(peer in findPeers(needs, "working").versions));
  return missing === undefined ? undefined : `it needs \`${missing}\` on the PATH`;
}
