/** Each cause of a failed handshake: the codes of Node and Bun, the words of Deno, and the remedy. */
export const TLS_FAULTS: readonly (readonly [RegExp, string])[] = [
  [/WRONG_VERSION|EPROTO|InvalidContentType/, "this port has no TLS; use http://, or the node's TLS port"],
  [
    /CERT_ALTNAME|not valid for name/,
    'its certificate lacks this host name; add it with "mufakat certs renew --names"',
  ],
  [
    /CERT_HAS_EXPIRED|CERT_NOT_YET|certificate expired/,
    "its certificate has expired or is not valid yet; renew it, or correct this machine's clock",
  ],
  [
    /UNABLE_TO_(VERIFY|GET_ISSUER)|SELF_SIGNED_CERT|CERT_SIGNATURE|invalid peer certificate/,
    "its certificate is not trusted; name the cluster's ca.pem in NODE_EXTRA_CA_CERTS (Deno: DENO_CERT; CLI: --ca)",
  ],
];
