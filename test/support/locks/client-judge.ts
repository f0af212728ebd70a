import type { Outcome } from "../../../src/core/cache/line.ts";

export interface ClientRequest {
  readonly key: string;
  /** The newest version that any write had returned when the request began. */
  readonly floor: string;
  /** The version that a conditional write expects, or "none". */
  readonly needs?: string | undefined;
}

/** Checks each cache reply against the replies that clients received earlier. */
export class ClientJudge {
  /** The newest acknowledged version of each key. */
  private readonly floors = new Map<string, string>();
  /** All acknowledged versions of each key. */
  private readonly changed = new Map<string, Set<string>>();
  /** Acknowledged conditional writes, with the version that each expected. */
  private readonly compared: { readonly key: string; readonly needs: string; readonly version: string }[] = [];

  /** @param mustKeep whether losing a value is a violation */
  constructor(private readonly mustKeep: boolean) {}

  /** The oldest version that a new request may see, or "" if the key was never written. */
  floor(key: string): string {
    return this.floors.get(key) ?? "";
  }

  ended({ key, floor, needs }: ClientRequest, outcome: Outcome): void {
    if (outcome.type === "hit" && outcome.copy.version < floor) {
      throw new Error(`C1 a read of ${key} returned ${outcome.copy.version}, older than ${floor}`);
    }
    if (this.mustKeep && outcome.type === "absent" && floor !== "")
      throw new Error(`${key} was lost after version ${floor}`);
    if (outcome.type !== "written" && outcome.type !== "removed") return;
    const { version } = outcome;
    if (this.mustKeep && needs === "none" && floor !== "")
      throw new Error(`${key} was written as absent, but had version ${floor}`);
    const changed = this.changed.get(key) ?? new Set();
    this.changed.set(key, changed.add(version));
    if (needs !== undefined && needs !== "none") this.compared.push({ key, needs, version });
    if (version > this.floor(key)) this.floors.set(key, version);
  }

  /** C6: no write came between a conditional write and the version that it expected. */
  finish(): void {
    for (const { key, needs, version } of this.compared) {
      for (const other of this.changed.get(key) ?? []) {
        if (other > needs && other < version)
          throw new Error(`${version} of ${key} expected ${needs}, but ${other} came between`);
      }
    }
  }
}
