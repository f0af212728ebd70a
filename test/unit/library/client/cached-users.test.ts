/** `cached()` keeps users' responses apart, and still shares anonymous ones. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, type Mock, spyOn, test } from "bun:test";
import { type Context, Hono, type MiddlewareHandler } from "hono";
import { getCookie } from "hono/cookie";
import { cors } from "hono/cors";
import { etag } from "hono/etag";
import { languageDetector } from "hono/language";
import { logger } from "hono/logger";
import { requestId } from "hono/request-id";
import { secureHeaders } from "hono/secure-headers";
import { timing } from "hono/timing";
import { validator } from "hono/validator";
import { cached, type CachedOptions, rateLimit } from "../../../../src/library/client/hono.ts";
import { forgetWarnings } from "../../../../src/library/client/warnings.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { anonymousVisits } from "../../../support/cache/visitor-headers.ts";

type HeaderSet = Record<string, string>;
type Page = (c: Context) => string | Response | undefined | null;

let cluster: MemoryCluster;
let warn: Mock<typeof console.warn>;
beforeAll(() => void (cluster = memoryCluster()));
afterAll(() => cluster.close());
beforeEach(() => {
  forgetWarnings();
  warn = spyOn(console, "warn").mockImplementation(() => {});
});
afterEach(() => warn.mockRestore());

interface Setup extends Partial<CachedOptions> {
  readonly outer?: readonly MiddlewareHandler[];
  readonly inner?: readonly MiddlewareHandler[];
}

function site(page: Page, { outer = [], inner = [], ...options }: Setup = {}) {
  const path = `/${crypto.randomUUID()}`;
  const app = new Hono();
  for (const each of [...outer, cached(cluster, { ttlMs: 60_000, waitMs: 60_000, ...options }), ...inner])
    app.use(each);
  app.get(path, (c) => {
    route.runs++;
    const result = page(c) ?? "anonymous";
    return typeof result === "string" ? c.text(result) : result;
  });
  const get = async (headers: HeaderSet = {}) => app.request(path, { headers });
  const visit = async (visits: readonly HeaderSet[]): Promise<string[]> => {
    const texts = [];
    for (const headers of visits) texts.push(await (await get(headers)).text());
    return texts;
  };
  const route = { runs: 0, path, get, visit };
  return route;
}

function before(run: (c: Context) => unknown): MiddlewareHandler {
  return (c, next) => (run(c), next());
}

const detectLanguage = languageDetector({ supportedLanguages: ["en", "id"], fallbackLanguage: "en", caches: false });
const USERS = ["ani", "budi", "anonymous", "ani", "budi"];
const visitsWith = (header: string, prefix = ""): HeaderSet[] =>
  USERS.map((user) => (user === "anonymous" ? {} : { [header]: prefix + user }));
/** No rule knows this name, so only what the route reads can keep the users apart. */
const ODD = "X-Pelanggan";

describe("a header that looks like a credential or an identity", () => {
  test.each([
    "X-API-Key",
    "apikey",
    "X-Auth-Token",
    "Private-Token",
    "Ocp-Apim-Subscription-Key",
    "X-Session-Id",
    "X-Company-Id",
    "X-Shopify-Shop-Domain",
    "X-On-Behalf-Of",
    "X-UserId",
    "Remote-User",
    "X-Forwarded-Email",
    "X-Auth-Request-Preferred-Username",
    "Cf-Access-Jwt-Assertion",
    "X-Amzn-Oidc-Identity",
    "X-Goog-Authenticated-User-Id",
    "X-MS-CLIENT-PRINCIPAL",
    "X-Consumer-ID",
    "X_Tenant_Id",
    "X-SSL-Client-DN",
  ])("%s bypasses the cache, although the route does not read it", async (header) => {
    let user: string | undefined;
    const route = site(() => user, { outer: [before((c) => (user = c.req.header(header)))] });
    expect(await route.visit(visitsWith(header))).toEqual(USERS);
  });

  test("is named once, without its value", async () => {
    await site(() => "").visit([{ "X-API-Key": "ani" }, { "X-Token": "budi" }]);
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/^(?!.*ani).*x-api-key/)]]);
  });

  test.each<[string, Setup]>([
    ["vary", { vary: ["X-API-KEY"] }],
    ["key", { key: (c) => `${c.req.url} ${c.req.header("X-API-Key")}` }],
  ])("gives each user a cached response if it is in %s", async (_, setup) => {
    const route = site((c) => c.req.header("X-API-Key"), setup);
    expect(await route.visit(visitsWith("X-API-Key"))).toEqual(USERS);
    expect(route.runs).toBe(3);
  });

  test("gives all users one response if it is in ignore", async () => {
    const route = site((c) => c.req.header("X-API-Key"), { ignore: ["X-API-Key"] });
    await route.visit(visitsWith("X-API-Key"));
    expect(route.runs).toBe(1);
  });
});

describe("a route that reads a header", () => {
  test.each<[string, Page]>([
    ["by name", (c) => c.req.header(ODD)],
    ["among all", (c) => c.req.header()[ODD.toLowerCase()]],
    ["of the raw request", (c) => c.req.raw.headers.get(ODD)],
    ["by iteration", (c) => Object.fromEntries(c.req.raw.headers)[ODD.toLowerCase()]],
  ])("%s keeps its users apart", async (_, page) => {
    expect(await site(page).visit(visitsWith(ODD))).toEqual(USERS);
    expect(await site(page).visit(visitsWith(ODD).toReversed().slice(2))).toEqual(["anonymous", "budi", "ani"]);
  });

  test("keeps simultaneous users apart", async () => {
    const route = site((c) => c.req.header(ODD));
    expect((await Promise.all(visitsWith(ODD).map((each) => route.visit([each])))).flat()).toEqual(USERS);
  });

  test("runs once for all anonymous visitors, even if a user came first", async () => {
    const route = site((c) => c.req.header(ODD));
    await route.visit([{ [ODD]: "ani" }, ...anonymousVisits, { [ODD]: "budi" }, ...anonymousVisits]);
    expect(route.runs).toBe(3);
  });

  test("keeps its users apart behind two cached()", async () => {
    const route = site((c) => c.req.header(ODD), { inner: [cached(cluster, { ttlMs: 60_000, waitMs: 60_000 })] });
    expect(await route.visit(visitsWith(ODD))).toEqual(USERS);
  });

  test("keeps origins apart, even behind cors()", async () => {
    const route = site((c) => c.req.header("Origin"), { inner: [cors()] });
    expect(await route.visit(visitsWith("Origin"))).toEqual(USERS);
  });

  test.each(["outer", "inner"])("keeps languages apart if %s middleware detects them", async (side) => {
    const route = site((c) => c.get("language"), { [side]: [detectLanguage] });
    expect(await route.visit([{ "Accept-Language": "id" }, { "Accept-Language": "en" }])).toEqual(["id", "en"]);
  });

  test("gets one warning that names the header", async () => {
    await site((c) => c.req.header(ODD)).visit(visitsWith(ODD));
    expect(warn.mock.calls).toEqual([[expect.stringContaining(ODD.toLowerCase())]]);
  });
});

describe("a user from earlier middleware", () => {
  class Entity {
    constructor(readonly name: string) {}
  }
  class Sealed {
    readonly #name: string;
    constructor(name: string) {
      this.#name = name;
    }
    get name(): string {
      return this.#name;
    }
  }
  const ask = (value: { get(): string }): string => value.get();
  const setting = (variable: string, make: (name: string) => unknown): MiddlewareHandler =>
    before((c) => c.req.header(ODD) && c.set(variable, make(c.req.header(ODD)!)));

  test.each<[string, string, (name: string) => unknown, (value: never) => string]>([
    ["text", "siapa", (name) => name, (value: string) => value],
    ["a symbol's value", Symbol("user") as never, (name) => name, (value: string) => value],
    ["nested data", "siapa", (name) => ({ a: [{ b: name }] }), (value: { a: [{ b: string }] }) => value.a[0].b],
    ["an entity", "siapa", (name) => new Entity(name), (value: Entity) => value.name],
    ["private fields", "currentUser", (name) => new Sealed(name), (value: Sealed) => value.name],
    ["a function", "getUser", (name) => () => name, (value: () => string) => value()],
    ["a method beside a flag", "auth", (name) => ({ isValid: true, get: () => name }), ask],
    ["a method beside a setting", "auth", (name) => ({ cookieName: "sid", get: () => name }), ask],
    ["a method beside an empty id", "auth", (name) => ({ id: null, get: () => name }), ask],
    ["a nested method", "auth", (name) => ({ user: { get: () => name } }), ({ user }) => ask(user)],
    [
      "a nested promise",
      "siapa",
      (name) => ({ user: Promise.resolve(name) }),
      ({ user }) => Bun.peek<string>(user) as string,
    ],
  ])("is kept apart as %s", async (_, variable, make, nameOf) => {
    const outer = [setting(variable, make)];
    for (const read of [(c: Context) => c.get(variable), (c: Context) => c.var[variable]]) {
      const route = site((c) => read(c) && nameOf(read(c) as never), { outer });
      expect(await route.visit(visitsWith(ODD))).toEqual(USERS);
    }
  });

  test("is kept apart if a validator has read the header", async () => {
    const outer = [validator("header", (headers) => ({ name: headers[ODD.toLowerCase()] }))];
    const route = site((c) => (c.req.valid("header" as never) as { name?: string }).name, { outer });
    expect(await route.visit(visitsWith(ODD))).toEqual(USERS);
  });

  test("has a cached response if vary lists the header", async () => {
    const route = site((c) => c.get("user")?.name, {
      outer: [setting("user", (name) => new Entity(name))],
      vary: [ODD],
    });
    await route.visit(visitsWith(ODD));
    expect(route.runs).toBe(3);
  });

  test("is kept apart if the middleware has marked the response as private", async () => {
    let user: string | undefined;
    const outer = [before((c) => (user = c.req.header(ODD)) && c.header("Cache-Control", "private"))];
    const page = () => new Response(user ?? "anonymous");
    expect(await site(page, { outer }).visit(visitsWith(ODD))).toEqual(USERS);
    expect(await site(page, { outer }).visit([{}, { [ODD]: "ani" }])).toEqual(["anonymous", "ani"]);
  });
});

describe("with cookies", () => {
  const keyedBy = (name: string): Setup => ({ cookies: true, key: (c) => `${c.req.url} ${getCookie(c, name)}` });

  test.each(["sid", "__session", "_shop_session"])("a key that omits the cookie %s leaks nothing", async (name) => {
    const route = site((c) => getCookie(c, name), keyedBy("misspelt"));
    expect(await route.visit(visitsWith("Cookie", `_ga=1; ${name}=`))).toEqual(USERS);
  });

  test("a key that omits the cookie of earlier middleware leaks nothing", async () => {
    const outer = [before((c) => c.set("user", getCookie(c, "sid")))];
    const route = site((c) => c.get("user"), { ...keyedBy("lang"), outer });
    expect(await route.visit(visitsWith("Cookie", "sid="))).toEqual(USERS);
  });

  test.each<[string, Page, Setup]>([
    ["_ga_X1=#; _gid=#; _fbp=#; __cf_bm=#; AWSALB=#; OptanonConsent=#", (c) => getCookie(c, "lang"), {}],
    ["sid=#", () => "", {}],
    ["sid=#", (c) => getCookie(c, "lang"), { ignore: ["sid"] }],
    ["sid=#", (c) => getCookie(c, "lang"), { ignore: ["Cookie"] }],
  ])("visitors who differ in %s share a response", async (cookies, page, setup) => {
    const route = site(page, { ...keyedBy("lang"), ...setup });
    await route.visit(["1", "2"].map((id) => ({ Cookie: `lang=id; ${cookies.replaceAll("#", id)}` })));
    expect(route.runs).toBe(1);
  });
});

describe("anonymous visitors share one response", () => {
  const usual = () => [logger(() => {}), cors(), etag(), secureHeaders(), requestId(), timing(), detectLanguage];

  test.each(["outer", "inner"])("with Hono's usual middleware as %s", async (side) => {
    const route = site((c) => `${c.req.query("page")} ${typeof c.get("requestId")}`, { [side]: usual() });
    await route.visit(anonymousVisits);
    expect(route.runs).toBe(1);
    expect(warn).not.toHaveBeenCalled();
  });

  test("with injected services that have state of their own", async () => {
    class Database {
      queries = 0;
      readonly connection = { id: Math.random() };
    }
    const db = new Database();
    const inject = before((c) => {
      c.set("db", db);
      c.set("log", { info() {}, startedAt: Math.random() });
      c.set("config", { currency: "IDR" });
    });
    const route = site((c) => `${c.var["db"].queries++} ${c.var["log"].info()} ${c.get("config").currency}`, {
      outer: [inject],
    });
    await route.visit(anonymousVisits);
    expect(route.runs).toBe(1);
  });
});

describe("a hit", () => {
  test.each(["RateLimit", "X-Request-Id", "Server-Timing"])("lacks the first visitor's %s", async (name) => {
    const limit = rateLimit(cluster, { limit: 100, windowMs: 60_000, key: () => "ani" });
    const route = site(() => "", { inner: [limit, requestId(), timing()] });
    expect((await route.get()).headers.has(name)).toBe(true);
    expect((await route.get()).headers.has(name)).toBe(false);
  });

  test("has its own part of a header to which the route has added", async () => {
    const outer = [before((c) => c.header("Link", `</${c.req.header(ODD)}>`))];
    const route = site((c) => void c.header("Link", "</style>", { append: true }), { outer });
    await route.get({ [ODD]: "ani" });
    expect((await route.get({ [ODD]: "budi" })).headers.get("Link")).toBe("</budi>, </style>");
  });
});

test.each(["X-CSRF-Token", "Set-Auth-Token", "X-Session-Id", "Cache-Tag"])(
  "a response with %s is not stored",
  async (name) => {
    const route = site((c) => void c.header(name, "x"));
    await route.visit([{}, {}]);
    expect(route.runs).toBe(2);
  },
);

test("a response that 0.7.0 has stored is replaced, because it may be any user's", async () => {
  const key = crypto.randomUUID();
  await cluster.cache(key).set({ headers: [], base64: btoa("ani"), storedAtMs: 0 });
  const route = site(() => undefined, { key: () => key });
  expect(await route.visit([{}, {}])).toEqual(["anonymous", "anonymous"]);
  expect(route.runs).toBe(1);
});

class Member {
  readonly role = "buyer";
  readonly #id: string;
  constructor(id: string) {
    this.#id = id;
  }
  toString() {
    return this.#id;
  }
}

test.each<[string, (user: string) => object]>([
  ["auth", (sub) => ({ sub, toString: () => sub })],
  ["shop", (slug) => ({ slug, toString: () => slug })],
  ["backend", (user) => new URL(`https://${user}.test`)],
  ["user", (user) => new Member(user)],
  ["session", (user) => ({ toString: () => user })],
])("an object with methods in the variable %s keeps users apart", async (name, valueOf) => {
  const outer = [before((c) => c.set(name, valueOf(c.req.header(ODD)!)))];
  const texts = await site((c) => String(c.get(name)), { outer }).visit([{ [ODD]: "ani" }, { [ODD]: "budi" }]);
  expect(texts[1]).toContain("budi");
});

test("a key that uses only a part of a credential does not share what the route reads of it", async () => {
  const key = (c: Context) => `${c.req.path}:${c.req.header("x-api-key") ? "member" : "guest"}`;
  expect(await site((c) => c.req.header("x-api-key"), { key }).visit(visitsWith("x-api-key"))).toEqual(USERS);
});

test("a rate limit by address inside cached() costs no hits", async () => {
  const key = (c: Context) => c.req.header("x-forwarded-for")!;
  const route = site(() => "page", { inner: [rateLimit(cluster, { limit: 9, windowMs: 1_000, key })] });
  await route.visit([1, 2, 3].map((host) => ({ "x-forwarded-for": `192.0.2.${host}` })));
  expect(route.runs).toBe(1);
});

test.each(["l5d-client-id", "x-ssl-session-id", "cf-device-type"])("%s identifies no user", async (header) => {
  const route = site(() => "page");
  await route.visit([{ [header]: "a" }, { [header]: "b" }]);
  expect(route.runs).toBe(1);
});

test("a route that reads a copy of the request keeps users apart", async () => {
  expect(await site((c) => c.req.raw.clone().headers.get(ODD)).visit(visitsWith(ODD))).toEqual(USERS);
});
