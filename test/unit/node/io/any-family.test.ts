import { describe, expect, test } from "bun:test";
import { listenOnAnyFamily } from "../../../../src/node/io/any-family.ts";

function failingWith(code: string, hosts: readonly string[]) {
  const asked: string[] = [];
  const listen = (host: string): string => {
    asked.push(host);
    if (hosts.includes(host)) throw Object.assign(new Error(code), { code });
    return host;
  };
  return { listen, asked };
}

describe("the IPv6 wildcard address", () => {
  test("falls back to IPv4 on a machine without IPv6", () => {
    const { listen } = failingWith("EAFNOSUPPORT", ["::"]);
    expect(listenOnAnyFamily("::", listen)).toBe("0.0.0.0");
  });

  test.each([
    ["a port in use", "EADDRINUSE", "::"],
    ["a specific interface", "EAFNOSUPPORT", "::1"],
  ])("does not fall back for %s", (_what, code, host) => {
    const { listen, asked } = failingWith(code, [host]);
    expect(() => listenOnAnyFamily(host, listen)).toThrow(code);
    expect(asked).toEqual([host]);
  });
});
