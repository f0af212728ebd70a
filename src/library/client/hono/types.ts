// Import Hono's types only through this file. The build gives it a declaration that finds the application's own Hono.
export type { Context, Handler, MiddlewareHandler, Next } from "hono";
