// Warns if a client reaches its cluster with less protection than its user seems to expect.
import type { ClientSettings } from "./backend-access.ts";
import { variable } from "./runtime.ts";
import { warnOnce } from "./warnings.ts";

const LOOPBACK = /^(localhost|127[.\d]+|\[::1])$/;

interface Globals {
  readonly Deno?: { readonly permissions?: { querySync?(what: object): { readonly state: string } } };
}

export function warnOfAccess({ urls, token }: ClientSettings): void {
  // A shell may have the variables for one cluster while it also uses a local one.
  const remote = urls.filter((url) => !LOOPBACK.test(new URL(url).hostname));
  const plain = remote.find((url) => url.startsWith("http:"));
  if (plain && urls.some((url) => url.startsWith("https:"))) {
    warnOnce(`requests go to ${plain} without TLS, although another address has it. Begin the address with https://.`);
  } else if (plain && isSet("MUFAKAT_CA")) {
    warnOnce(
      `requests go to ${plain} without TLS: connect() does not read MUFAKAT_CA. Begin the address with https://, and pass the file's contents as \`ca\`.`,
    );
  }
  if (remote.length > 0 && token === undefined && isSet("MUFAKAT_TOKEN_FILE")) {
    warnOnce(
      "the client sends no token: connect() does not read MUFAKAT_TOKEN_FILE. Pass the file's contents as `token`.",
    );
  }
}

/** Deno would stop the program to ask for a permission that it lacks. */
function isSet(name: string): boolean {
  const permission = (globalThis as Globals).Deno?.permissions?.querySync?.({ name: "env", variable: name });
  return permission?.state !== "prompt" && variable(name) !== undefined;
}
