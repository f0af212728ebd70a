/** A `bun --preload` module that makes the nodes compare their state hashes after every entry. */
import { changeLimits } from "../engine/change-limits.ts";

changeLimits({ stateHashEvery: 1 });
