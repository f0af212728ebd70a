import { fillOf } from "../../../../core/queue/bounds.ts";
import type { QueueLoad } from "../../../../core/queue/views.ts";

/** With a default bound, every queue has some fill. Only a high one earns a place. */
const NOTABLE_FILL = 0.5;

/**
 * Chooses up to `limit` queues by taking turns among the oldest ready message, the most live messages, the most dead
 * letters and the nearest bound. By size alone, a hundred busy queues would hide the one whose only message has been stuck
 * for a day.
 */
export class QueueRanking<Load extends QueueLoad> {
  private readonly oldest: Load[] = [];
  private readonly largest: Load[] = [];
  private readonly mostDead: Load[] = [];
  private readonly fullest: Load[] = [];

  constructor(private readonly limit: number) {}

  add(load: Load): void {
    if (load.ready > 0) this.insert(this.oldest, load, ageOf);
    this.insert(this.largest, load, sizeOf);
    if (load.dead > 0) this.insert(this.mostDead, load, deadOf);
    if (fullnessOf(load) >= NOTABLE_FILL) this.insert(this.fullest, load, fullnessOf);
  }

  chosen(): Load[] {
    const inTurns = this.largest.flatMap((load, at) => [
      this.oldest[at] ?? load,
      load,
      this.mostDead[at] ?? load,
      this.fullest[at] ?? load,
    ]);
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
const fullnessOf = (load: QueueLoad): number => fillOf(load) ?? 0;
