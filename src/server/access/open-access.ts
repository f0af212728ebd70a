import { AccessGate } from "./gate.ts";
import { TokenStore, type TokenStoreOptions } from "./token-store.ts";

/** Bounds how long a wait or a connection outlives its token. */
const TICK_MS = 100;

/** Starts a node's access control. @param opened receives the function that stops it */
export function openAccess(
  isRequired: boolean,
  options: TokenStoreOptions,
  opened: (close: () => void) => void,
): AccessGate {
  const gate = new AccessGate(new TokenStore(options), isRequired, options.clock);
  const timer = setInterval(() => gate.tick(), TICK_MS);
  opened(() => clearInterval(timer));
  return gate;
}
