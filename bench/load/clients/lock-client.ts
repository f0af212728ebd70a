import { HOST } from "../servers/loopback.ts";
import { HttpConnection } from "./http-connection.ts";

export interface LockClient {
  /** Acquires and releases an uncontended lock. @throws if either step is not confirmed */
  pair(name: string): Promise<void>;
  /** Closes the connection and fails any pair in flight. */
  close(): void;
}

/** Opens a client with its own connection to one node. */
export type ConnectLocks = (port: number) => Promise<LockClient>;

/** Connects to mufakat's HTTP routes. */
export async function connectHttpLocks(port: number): Promise<LockClient> {
  const connection = await HttpConnection.open(HOST, port);
  return {
    async pair(name) {
      await connection.call("POST", `/lock/${name}?owner=${name}&ttl=60&timeout=0`);
      await connection.call("DELETE", `/lock/${name}?owner=${name}`);
    },
    close: () => connection.close(),
  };
}
