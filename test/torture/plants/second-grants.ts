/**
 * Planted: a disconnect immediately releases the grant and forgets its key, so a retry gets a second grant (rule Q1).
 */
import { LockState } from "../../../src/core/locks/state.ts";

Object.defineProperty(LockState.prototype, "tracksRetries", { get: () => false });
