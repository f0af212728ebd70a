import { formatHostPort, isWildcard } from "../../../api/text/addresses.ts";
import { listenAddress, parseUrls, type Scheme } from "../../../node/settings/addresses.ts";
import { loadLocalSettings } from "../../../node/settings/load-settings.ts";
import { type Environment, findVariable } from "../../../node/settings/settings.ts";

/**
 * Returns the nodes that a client command contacts, from the first of:
 * - `--url`, then MUFAKAT_URL;
 * - the listen address in MUFAKAT_LISTEN, the MUFAKAT_CONFIG file or PORT, so a health check needs no flag;
 * - the first node of `up`: 127.0.0.1:8001, or the port in MUFAKAT_PORT or that file.
 *
 * @param scheme for addresses that have none
 * @returns at least one origin, without a trailing slash
 * @throws {StartError}
 */
export function nodeUrls(flag: string | undefined, environment: Environment, scheme: Scheme = "http"): string[] {
  if (flag !== undefined) return parseUrls(flag, "--url", scheme);
  const variable = findVariable(environment, "MUFAKAT_URL");
  if (variable !== undefined) return parseUrls(variable.text, variable.source, scheme);
  const settings = loadLocalSettings(environment);
  const listen = settings.find("listen");
  if (listen === undefined) return [`${scheme}://127.0.0.1:${settings.value("port")}`];
  const { host, port } = listenAddress(listen);
  return [`${scheme}://${formatHostPort({ host: isWildcard(host) ? "127.0.0.1" : host, port })}`];
}
