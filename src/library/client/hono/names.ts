// What the names of headers, cookies and variables say about them. Names of headers are in lower case.

const IDENTITY =
  "user|account|tenant|customer|consumer|member|principal|identity|session|actor|owner|org|organi[sz]ation";
const CREDENTIAL_HEADER = new RegExp(
  `(^|[-_])(${IDENTITY}|auth([nz]|ori[sz]ation|enticat[a-z]+)?|(api|app|access)?key|[a-z]*token|secret|password|` +
    "credential|jwt|assertion|oidc|saml|claim|subject|login|e?mail|[su]id|role|group|workspace|cookie|" +
    "company|business|store|shop|team|project|merchant|employee|partner|device|behalf|eppn|init-data|" +
    "client-(id|cert|(s-)?[cd]n))s?(id|name|info)?($|[-_])",
);
/** Browsers, hosting platforms and service meshes send these with anonymous requests too. */
const ANONYMOUS_HEADER =
  /^(sec-|x-vercel-|x-nf-|cookie$|x-forwarded-client-cert$|l5d-|x-ssl-session-id$|surrogate-key$)|user-(agent|ip|country)|device-(type|memory|class)|[cx]srf|idempotency|fencing/;
const SECRET_RESPONSE_HEADER = /[cx]srf|session|(auth|access|refresh)-?token|^authorization$/;
const IDENTITY_VARIABLE = new RegExp(`(^|[-_])(${IDENTITY}|viewer|me|auth|claims|jwt|token|sub)[-_]?(id|name)?$`, "i");
const TRACING = /(request|req|correlation|span)[-_]?id|trace|^(b3|x-b3-.*|cf-ray|server-timing|metric)$/i;
/** The cookies of common analytics, advertising, consent, CDN and load balancer products. */
const THIRD_PARTY_COOKIE = new RegExp(
  "^(_(ga|gid|gat|gac|gcl|fbp|fbc|clck|clsk|pk|ttp|dd|vwo)(_|$)|_hj|_uet|_cfuvid|__(utm|cf|hs|gads|gpi|stripe)|" +
    "cf_clearance|AWSALB|AWSELB|GCLB|ARRAffinity|ak_bmsc|bm_s|_abck|ajs_|amp_|AMP_|mp_|ph_|hubspotutk|intercom-|" +
    "Optanon|CookieConsent|euconsent)",
);

/** Most requests have the same few names, so remembering them saves matching each again. */
const harmlessHeaders = new Set<string>();
const MAX_REMEMBERED_NAMES = 128;

export function isCredentialHeader(name: string): boolean {
  if (harmlessHeaders.has(name)) return false;
  const isCredential = CREDENTIAL_HEADER.test(name) && !ANONYMOUS_HEADER.test(name);
  if (!isCredential && harmlessHeaders.size < MAX_REMEMBERED_NAMES) harmlessHeaders.add(name);
  return isCredential;
}

/** Whether a response header hands a secret to one visitor, as `Set-Cookie` does. */
export function isSecretResponseHeader(name: string): boolean {
  return SECRET_RESPONSE_HEADER.test(name);
}

/** Whether a variable or a field, such as `currentUser` or `tenantId`, says who makes the request. */
export function isIdentityVariable(name: string): boolean {
  return IDENTITY_VARIABLE.test(name.replace(/[a-z](?=[A-Z])/g, "$&_"));
}

/** Whether a header or a variable serves logs and traces. It differs for each request, and selects no content. */
export function isTracing(name: string): boolean {
  return TRACING.test(name);
}

export function isThirdPartyCookie(name: string): boolean {
  return THIRD_PARTY_COOKIE.test(name);
}
