import { formatHostPort, isWildcard } from "../../../api/text/addresses.ts";
import { isPlainRemote, type Secrets } from "../../../library/client/addresses.ts";
import { listenAddress, parseUrl, splitList } from "../../../node/settings/addresses.ts";
import { loadLocalSettings } from "../../../node/settings/load-settings.ts";
import { type Environment, findVariable } from "../../../node/settings/settings.ts";

/**
 * Returns the nodes that a client command contacts, from the first of:
 * - `--url`, then MUFAKAT_URL;
 * - the listen address in MUFAKAT_LISTEN, the MUFAKAT_CONFIG file or PORT, so a health check needs no flag;
 * - the first node of `up`: 127.0.0.1:8001, or the port in MUFAKAT_PORT or that file.
 *
 * An address without a scheme means https if the command has a CA, or would send its token to another machine.
 *
 * @returns at least one origin, without a trailing slash
 * @throws {StartError}
 */
export function nodeUrls(
  flag: string | undefined,
  environment: Environment,
  { hasCa, hasToken }: Secrets = { hasCa: false, hasToken: false },
): string[] {
  const given = flag === undefined ? findVariable(environment, "MUFAKAT_URL") : { text: flag, source: "--url" };
  const { text, source } = given ?? { text: localAddress(environment), source: "--listen" };
  const items = splitList(text);
  const urls = (items.length === 0 ? [text] : items).map((item) => {
    const url = parseUrl(item, source);
    return hasCa || (hasToken && isPlainRemote(url)) ? parseUrl(item, source, "https") : url;
  });
  return [...new Set(urls)];
}

function localAddress(environment: Environment): string {
  const settings = loadLocalSettings(environment);
  const listen = settings.find("listen");
  if (listen === undefined) return `127.0.0.1:${settings.value("port")}`;
  const { host, port } = listenAddress(listen);
  return formatHostPort({ host: isWildcard(host) ? "127.0.0.1" : host, port });
}
