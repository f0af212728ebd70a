import type { MakeAdversary } from "../../../core/pbft/adversary.ts";
import {
  equivocator,
  flooder,
  forger,
  replayer,
  selective,
  silent,
  slowPrimary,
  swapper,
  twoFacedVoter,
  withholding,
  wrongResults,
} from "./behaviours.ts";
import { viewWrecker } from "./view-wrecker.ts";

/** The slow primary's delay, as a fraction of the request timeout. */
const SLOWNESS = 0.8;

export const adversaryNames: readonly string[] = Object.keys(adversaries(0));

/** All Byzantine behaviours, by name. @param requestTimeoutMs the timeout of the honest replicas */
export function adversaries(requestTimeoutMs: number): Readonly<Record<string, MakeAdversary>> {
  return {
    equivocator,
    twoFacedVoter,
    silent,
    selective,
    withholding,
    swapper,
    forger,
    replayer,
    wrongResults,
    viewWrecker,
    slowPrimary: () => slowPrimary(SLOWNESS * requestTimeoutMs),
    flooder,
  };
}
