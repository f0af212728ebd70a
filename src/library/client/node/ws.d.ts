/** The part of the `ws` package that the Node build uses. */
declare module "ws" {
  export class WebSocket {
    constructor(url: string, protocol: string, options?: object);
    send(data: string | Uint8Array, options?: { binary: boolean }): void;
    close(code?: number): void;
    terminate(): void;
    on(type: "message", listener: (data: Uint8Array, isBinary: boolean) => void): void;
    addEventListener(type: string, listener: (event: never) => void): void;
  }
}
