import { type Known, requestOptions } from "../options.ts";
import type { HandlerOptions, HoldOptions, LockOptions, PermitOptions } from "./types.ts";

export const holdOptions: Known<HoldOptions> = { ...requestOptions, waitMs: 1, ttlMs: 1, within: 1 };
export const lockOptions: Known<LockOptions> = { ...holdOptions, shared: 1, value: 1 };
export const permitOptions: Known<PermitOptions> = { ...holdOptions, permits: 1 };
export const withLockOptions: Known<LockOptions & HandlerOptions> = { ...lockOptions, backgroundRelease: 1 };
export const withPermitOptions: Known<PermitOptions & HandlerOptions> = { ...permitOptions, backgroundRelease: 1 };
