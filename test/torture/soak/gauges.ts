/** Measures one process of the soak. It needs Linux's /proc. */
import { readdirSync, readFileSync, rmSync, type Stats, statSync } from "node:fs";
import { join } from "node:path";
import { median } from "../../../bench/load/rounds/summary.ts";
import { cpuSecondsOf, MIB } from "../../../bench/load/servers/usage.ts";
import { eventually } from "../../support/eventually.ts";
import type { Gauge, Reading } from "./growth.ts";
import { type Report, REPORT_SIGNAL } from "./report.ts";

/** The ledger and the audit log are meant to keep every entry. */
const KEPT_FILES = /^(ledger\.db|audit)/;

export class Gauges {
  private cpuSeconds = 0;
  private readAtMs = performance.now();

  constructor(
    private readonly name: string,
    private readonly pid: number,
    private readonly reports: string,
    private readonly dataDirectory?: string,
  ) {}

  async read(signal: AbortSignal): Promise<{ readings: Reading[]; errors: string[] }> {
    const readings: Reading[] = [];
    const add = (gauge: Gauge, value: number, scenario?: string): void =>
      void readings.push({ process: this.name, gauge, value, ...(scenario !== undefined && { scenario }) });
    const { pid, dataDirectory } = this;
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    const field = (name: string): number => Number(new RegExp(`${name}:\\s*(\\d+)`).exec(status)![1]);
    const open = readdirSync(`/proc/${pid}/fd`).map((fd) => `/proc/${pid}/fd/${fd}`);
    const [cpuSeconds, nowMs] = [cpuSecondsOf([pid]), performance.now()];
    const seconds = (nowMs - this.readAtMs) / 1_000;
    // This comes before the report's collection, so that it includes the garbage.
    add("memory", (field("RssAnon") + field("VmSwap")) / 1024);
    add("descriptors", open.length);
    add("threads", field("Threads"));
    add("processor", (100 * (cpuSeconds - this.cpuSeconds)) / seconds);
    if (dataDirectory !== undefined) add("disk", diskBytes(dataDirectory, open) / MIB);
    [this.cpuSeconds, this.readAtMs] = [cpuSeconds, nowMs];

    const { liveBytes, objects, roundsMs = {}, errors = [] } = await this.report(signal);
    add("live memory", liveBytes / MIB);
    if (objects !== undefined) add("objects", objects);
    for (const [scenario, durations] of Object.entries(roundsMs)) {
      add("rounds", durations.length, scenario);
      if (durations.length > 0) add("latency", median(durations), scenario);
    }
    return { readings, errors: errors.map((error) => `${this.name}, ${error}`) };
  }

  private async report(signal: AbortSignal): Promise<Report> {
    const path = join(this.reports, `${this.pid}.json`);
    process.kill(this.pid, REPORT_SIGNAL);
    const text = await eventually(() => readFileSync(path, "utf8"), { what: `a report of ${this.name}`, signal });
    rmSync(path);
    return JSON.parse(text) as Report;
  }
}

/** Also counts open files that have no name, such as a shard's working pages. */
function diskBytes(directory: string, open: readonly string[]): number {
  const stat = (path: string): Stats[] => [statSync(path, { throwIfNoEntry: false }) ?? []].flat();
  const named = readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((path) => !KEPT_FILES.test(path))
    .flatMap((path) => stat(join(directory, path)));
  const unnamed = open.flatMap(stat).filter((file) => file.isFile() && file.nlink === 0);
  return [...named, ...unnamed].reduce((sum, { blocks }) => sum + blocks * 512, 0);
}
