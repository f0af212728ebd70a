/** The headers that reach an application with anonymous requests. Ids and addresses differ with each visit. */
type HeaderSet = Record<string, string>;

const BROWSERS: readonly HeaderSet[] = [
  {
    "User-Agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/141.0.0.0 Safari/537.36",
    Accept: "text/html,application/xhtml+xml,*/*;q=0.8",
    "Accept-Language": "en-US,en;q=0.9",
    "Accept-Encoding": "gzip, deflate, br, zstd",
    "Sec-CH-UA": '"Chromium";v="141"',
    "Sec-CH-UA-Mobile": "?0",
    "Sec-CH-UA-Platform": '"Linux"',
    "Sec-Fetch-Dest": "document",
    "Sec-Fetch-Mode": "navigate",
    "Sec-Fetch-Site": "none",
    "Sec-Fetch-User": "?1",
    "Upgrade-Insecure-Requests": "1",
    Priority: "u=0, i",
  },
  {
    "User-Agent": "Mozilla/5.0 (Windows NT 10.0; rv:144.0) Gecko/20100101 Firefox/144.0",
    Accept: "application/json",
    "Accept-Language": "id,en;q=0.5",
    "Accept-Encoding": "gzip, deflate, br, zstd",
    Origin: "https://shop.example",
    Referer: "https://shop.example/",
    "Sec-GPC": "1",
    DNT: "1",
    "If-None-Match": '"older"',
    "X-Requested-With": "XMLHttpRequest",
  },
  { "User-Agent": "curl/8.14.1", Accept: "*/*", "Accept-Encoding": "identity" },
];

/** `#` stands for the number of the visit. */
const PROXIES = {
  none: {},
  Cloudflare: {
    "CF-Ray": "8f#-CGK",
    "CF-Connecting-IP": "203.0.113.#",
    "CF-IPCountry": "ID",
    "CF-Visitor": '{"scheme":"https"}',
    "CDN-Loop": "cloudflare; loops=1",
    "True-Client-IP": "203.0.113.#",
  },
  AWS: {
    "X-Amzn-Trace-Id": "Root=1-#",
    "X-Amz-Cf-Id": "#==",
    "CloudFront-Viewer-Address": "203.0.113.#:443",
    "X-Forwarded-For": "203.0.113.#",
    "X-Forwarded-Port": "443",
    "X-Forwarded-Proto": "https",
    Via: "2.0 #.cloudfront.net (CloudFront)",
  },
  "Google and Azure": {
    "X-Cloud-Trace-Context": "#/1;o=1",
    "X-Appengine-User-IP": "203.0.113.#",
    "X-Azure-Ref": "#",
    "X-Azure-ClientIP": "203.0.113.#",
    "X-ARR-LOG-ID": "#",
    "X-MS-Client-Request-Id": "#",
  },
  "Fastly and Akamai": {
    "Fastly-Client-IP": "203.0.113.#",
    "X-Varnish": "#",
    "X-Timer": "S#",
    "Akamai-Origin-Hop": "2",
    "Akamai-User-Country": "ID",
  },
  "Vercel, Netlify and Fly": {
    "X-Vercel-Id": "sin1::#",
    "X-Vercel-Oidc-Token": "of-the-deployment",
    "X-Vercel-Proxy-Signature": "Bearer #",
    "X-NF-Account-Id": "of-the-site",
    "X-NF-Request-Id": "#",
    "Fly-Request-Id": "#",
  },
  "nginx and Istio": {
    "X-Request-Id": "request-#",
    "X-Real-IP": "203.0.113.#",
    Forwarded: "for=203.0.113.#",
    "X-Request-Start": "t=#",
    "X-Envoy-Attempt-Count": "1",
    "X-Forwarded-Client-Cert": "URI=spiffe://cluster.local/ns/istio-system/sa/gateway",
    "X-SSL-Client-Verify": "NONE",
  },
  tracing: {
    traceparent: "00-#-#-01",
    tracestate: "dd=s:#",
    baggage: "sentry-trace_id=#",
    "sentry-trace": "#-#",
    "X-B3-TraceId": "#",
    "X-Datadog-Trace-Id": "#",
    "X-Correlation-Id": "#",
    "X-XSRF-TOKEN": "#",
  },
} satisfies Record<string, HeaderSet>;

/** Each browser through each proxy. */
export const anonymousVisits: readonly HeaderSet[] = Object.values(PROXIES)
  .flatMap((proxy) => BROWSERS.map((browser) => Object.entries({ ...browser, ...proxy })))
  .map((headers, visit) => Object.fromEntries(headers.map(([name, text]) => [name, text.replaceAll("#", `${visit}`)])));
