import { type Known, requestOptions } from "../options.ts";
import { readFlag, readLimit, readNumber, readText } from "../values.ts";
import type { HandlerOptions, HoldOptions, LockOptions, PermitOptions } from "./types.ts";

export const holdOptions: Known<HoldOptions> = {
  ...requestOptions,
  waitMs: readLimit,
  ttlMs: readNumber,
  // `Holds` validates `within` itself, because the value must be a lock of the same client.
  within: (value) => value,
};
const handlerOptions: Known<HandlerOptions> = { backgroundRelease: readFlag };
export const lockOptions: Known<LockOptions> = { ...holdOptions, shared: readFlag, value: readText };
export const permitOptions: Known<PermitOptions> = { ...holdOptions, permits: readNumber };
export const withLockOptions: Known<LockOptions & HandlerOptions> = { ...lockOptions, ...handlerOptions };
export const withPermitOptions: Known<PermitOptions & HandlerOptions> = { ...permitOptions, ...handlerOptions };
