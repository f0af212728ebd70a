import { type OptionReaders, requestOptions } from "../options.ts";
import { readFlag, readLimit, readNumber, readText } from "../values.ts";
import type { ClaimOptions, HandlerOptions, HoldOptions, LockOptions, PermitOptions } from "./types.ts";

export const holdOptions: OptionReaders<HoldOptions> = {
  ...requestOptions,
  waitMs: readLimit,
  ttlMs: readNumber,
  // `Holds` validates `within` itself, because the value must be a lock of the same client.
  within: (value) => value,
};
export const claimOptions: OptionReaders<ClaimOptions> = { ...requestOptions, keepMs: readNumber };
const handlerOptions: OptionReaders<HandlerOptions> = { backgroundRelease: readFlag };
export const lockOptions: OptionReaders<LockOptions> = { ...holdOptions, shared: readFlag, value: readText };
export const permitOptions: OptionReaders<PermitOptions> = { ...holdOptions, permits: readNumber };
export const withLockOptions: OptionReaders<LockOptions & HandlerOptions> = { ...lockOptions, ...handlerOptions };
export const withPermitOptions: OptionReaders<PermitOptions & HandlerOptions> = { ...permitOptions, ...handlerOptions };
