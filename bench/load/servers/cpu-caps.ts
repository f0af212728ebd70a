import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { onExit } from "./on-exit.ts";

const V1_ROOT = "/sys/fs/cgroup/cpu";
const V2_ROOT = "/sys/fs/cgroup";
/** The kernel's smallest quota. A longer one gives long pauses, which a really slow processor does not have. */
const QUOTA_US = 1_000;
/** The kernel's bounds. */
const MIN_PERIOD_US = 1_000;
const MAX_PERIOD_US = 1_000_000;

/** Caps the processor share of processes, with a control group for each. That needs Linux and root. */
export class CpuCaps implements Disposable {
  private readonly isV1 = existsSync(join(V1_ROOT, "cpu.cfs_quota_us"));
  private readonly root = this.isV1 ? V1_ROOT : V2_ROOT;
  private readonly groups: string[] = [];
  readonly [Symbol.dispose]: () => void = onExit(() => this.remove());

  /** @returns undefined if this process may not create such groups */
  static open(pids: readonly number[]): CpuCaps | undefined {
    const caps = new CpuCaps();
    try {
      for (const pid of pids) caps.add(pid);
      caps.set(Infinity);
      return caps;
    } catch {
      caps[Symbol.dispose]();
      return undefined;
    }
  }

  /** @param cores each process's share, or Infinity @returns the share in force */
  set(cores: number): number {
    const periodUs = Math.min(Math.max(Math.round(QUOTA_US / cores), MIN_PERIOD_US), MAX_PERIOD_US);
    for (const group of this.groups) {
      if (this.isV1) {
        writeFileSync(join(group, "cpu.cfs_period_us"), String(periodUs));
        writeFileSync(join(group, "cpu.cfs_quota_us"), String(cores === Infinity ? -1 : QUOTA_US));
      } else writeFileSync(join(group, "cpu.max"), `${cores === Infinity ? "max" : QUOTA_US} ${periodUs}`);
    }
    return QUOTA_US / periodUs;
  }

  private add(pid: number): void {
    if (!this.isV1 && !existsSync(join(V2_ROOT, "cgroup.controllers"))) throw new Error("there are no control groups");
    const group = join(this.root, `mufakat-bench-${pid}`);
    mkdirSync(group);
    this.groups.push(group);
    writeFileSync(join(group, "cgroup.procs"), String(pid));
  }

  /** The group of this process, in which its children began. */
  private ownGroup(): string {
    const line = this.isV1 ? /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m : /^0::(.*)$/m;
    return line.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1] ?? "/";
  }

  /** Only an empty group can be removed. */
  private remove(): void {
    for (const group of this.groups.splice(0)) {
      for (const pid of readFileSync(join(group, "cgroup.procs"), "utf8").match(/\d+/g) ?? []) {
        writeFileSync(join(this.root, this.ownGroup(), "cgroup.procs"), pid);
      }
      rmdirSync(group);
    }
  }
}
