/** The part of the `ws` package that the Node build uses. */
declare module "ws" {
  export const WebSocket: new (
    url: string,
    protocol: string,
    options?: object,
  ) => import("../socket-transport.ts").Socket;
}
