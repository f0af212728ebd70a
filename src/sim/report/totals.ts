import type { SimResult } from "../run-seed.ts";

/** Sums statistics over runs and reports them per 1,000 runs. */
export class Totals {
  private runs = 0;
  private readonly sums = new Map<string, number>();
  private readonly states = new Set<string>();

  add({ figures, states }: SimResult): void {
    this.runs++;
    const {
      elections,
      crashes,
      snapshots,
      repairs,
      amnesiacs,
      misreads,
      configurationChanges,
      changes,
      messages,
      cached,
    } = figures;
    this.count("elections", elections);
    this.count("process crashes", crashes.process);
    this.count("power cuts", crashes.power);
    this.count("snapshots", snapshots.taken);
    this.count("captured snapshots", snapshots.captured);
    this.count("snapshot installs", snapshots.installed);
    this.count("suspended replicas", snapshots.suspended);
    this.count("configuration changes", configurationChanges);
    this.count("joins", changes.joins);
    this.count("leaves", changes.leaves);
    this.count("lost disks", changes.replacements);
    this.count("replica counts", changes.replicaCounts);
    this.count("repairs", repairs);
    this.count("lost votes", amnesiacs);
    this.count("misdirected reads", misreads);
    if (messages.published > 0) this.count("messages", messages.published);
    if (messages.delivered > 0) this.count("deliveries", messages.delivered);
    if (figures.jobs > 0) this.count("finished jobs", figures.jobs);
    if (figures.transactions > 0) this.count("transactions", figures.transactions);
    if (cached.changes > 0) this.count("cached reads", cached.hits);
    if (cached.changes > 0) this.count("near hits", cached.nearHits);
    if (cached.changes > 0) this.count("misses", cached.misses);
    if (cached.changes > 0) this.count("cache writes", cached.changes);
    for (const state of states) this.states.add(state);
  }

  perThousand(): Record<string, number> {
    const scaled = [...this.sums, ["distinct states", this.states.size] as const].map(([name, sum]) => {
      return [name, Math.round((sum / Math.max(1, this.runs)) * 1_000)];
    });
    return Object.fromEntries(scaled) as Record<string, number>;
  }

  text(): string {
    const told = Object.entries(this.perThousand()).map(([name, count]) => `${count} ${name}`);
    return `per 1,000 runs: ${told.join(", ")}`;
  }

  private count(name: string, more: number): void {
    this.sums.set(name, (this.sums.get(name) ?? 0) + more);
  }
}
