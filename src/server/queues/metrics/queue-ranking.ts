import type { QueueLoad } from "../../../queue/views.ts";

/**
 * Chooses up to `limit` queues by taking turns among the oldest ready message, the most live messages and the most dead
 * letters. By size alone, a hundred busy queues would hide the one whose only message has been stuck for a day.
 */
export class QueueRanking<Load extends QueueLoad> {
  private readonly oldest: Load[] = [];
  private readonly largest: Load[] = [];
  private readonly mostDead: Load[] = [];

  constructor(private readonly limit: number) {}

  add(load: Load): void {
    if (load.ready > 0) this.insert(this.oldest, load, ageOf);
    this.insert(this.largest, load, sizeOf);
    if (load.dead > 0) this.insert(this.mostDead, load, deadOf);
  }

  chosen(): Load[] {
    const inTurns = this.largest.flatMap((load, at) => [this.oldest[at] ?? load, load, this.mostDead[at] ?? load]);
    return [...new Set(inTurns)].slice(0, this.limit);
  }

  /** @param best in descending order of score */
  private insert(best: Load[], load: Load, scoreOf: (load: QueueLoad) => number): void {
    const score = scoreOf(load);
    const at = best.findLastIndex((other) => scoreOf(other) >= score) + 1;
    if (at >= this.limit) return;
    best.splice(at, 0, load);
    if (best.length > this.limit) best.pop();
  }
}

const ageOf = (load: QueueLoad): number => load.oldestReadyMs ?? 0;
const sizeOf = (load: QueueLoad): number => load.ready + load.delayed + load.inFlight;
const deadOf = (load: QueueLoad): number => load.dead;
