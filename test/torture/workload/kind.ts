import type { TortureClient } from "../client.ts";

/** One client scenario. To add one, create a file here and list it in kinds.ts. */
export interface WorkloadKind {
  readonly name: string;
  /** The relative frequency among the scenarios of its load. */
  readonly weight: number;
  /** Runs the scenario once. It asserts nothing; the judge checks the answers afterwards. */
  round(client: TortureClient): Promise<void>;
}
