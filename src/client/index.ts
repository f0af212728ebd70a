// The public interface of the `mufakat` package.
export type { CallOptions, RequestOptions } from "./caller.ts";
export type { Clock } from "./clock.ts";
export type { Cluster } from "./cluster.ts";
export { connect, type ConnectOptions } from "./connect.ts";
export { MufakatError } from "./errors.ts";
export { RawJson } from "./json.ts";
export type { Input, OperationName, Output } from "./operations.ts";
export type { Transport } from "./transport.ts";
