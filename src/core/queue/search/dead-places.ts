/*
 * A search needs a stable cursor into the dead letters. They are in order of arrival and any of them can be removed, so
 * neither a message number nor an index will do. A *place* is an index plus the count of all dead letters removed so
 * far. Converting it back to an index subtracts the current count.
 *
 * That is exact if all those removed in between were before the place, which holds for a search's own changes and for a
 * redrive of the oldest. For each one removed after the place, the index is one too low, and the search examines one
 * dead letter again. If the place is the search's end, the search stops one short, which is safer than redriving a
 * message twice.
 */
import type { Queue } from "../queue.ts";

export function placeOfIndex(queue: Queue, index: number): number {
  return index + departures(queue);
}

export function indexOfPlace(queue: Queue, place: number): number {
  return Math.max(0, place - departures(queue));
}

function departures({ counters, dead }: Queue): number {
  return Math.max(0, counters.deadLettered - dead.size);
}
