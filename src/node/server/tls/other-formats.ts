/** Recognizes key and certificate files that a node cannot use. Each text follows "The file PATH". */

const PKCS7 = "is a PKCS #7 bundle: convert it with";

/** Patterns for a file's first bytes in hex. `30` opens an ASN.1 sequence, and its length follows. */
const SEQUENCE = "30(?:[0-7].|80|81..|82....|83......)";
const BINARY_FORMATS: readonly (readonly [pattern: string, text: string])[] = [
  [
    `${SEQUENCE}020103`,
    'is a PKCS #12 archive (.p12 or .pfx): convert it with "openssl pkcs12 -nodes -in FILE -out NEW.pem"',
  ],
  [`${SEQUENCE}06092a864886f70d010702`, `${PKCS7} "openssl pkcs7 -inform der -print_certs -in FILE -out NEW.pem"`],
  [
    `${SEQUENCE}(?:02010[01]|${SEQUENCE}06)`,
    'is a key in DER format: convert it with "openssl pkey -inform der -in FILE -out NEW.pem"',
  ],
  [
    `${SEQUENCE}${SEQUENCE}(?:a003|02)`,
    'is a certificate in DER format: convert it with "openssl x509 -inform der -in FILE -out NEW.pem"',
  ],
  ["feedfeed", 'is a Java keystore: export its certificates with "keytool -list -rfc -keystore FILE"'],
];

export function binaryFormat(bytes: Uint8Array): string | undefined {
  const start = bytes.subarray(0, 32).toHex();
  return BINARY_FORMATS.find(([pattern]) => new RegExp(`^${pattern}`).test(start))?.[1];
}

/** By the label of the first PEM block, for a file without any key or certificate. */
export const OTHER_LABELS: ReadonlyMap<string, string> = new Map([
  ["PKCS7", `${PKCS7} "openssl pkcs7 -print_certs -in FILE -out NEW.pem"`],
  ["CERTIFICATE REQUEST", "is a signing request: use the certificate that the CA issued for it"],
  [
    "TRUSTED CERTIFICATE",
    "has only TRUSTED CERTIFICATE blocks, which can also mark a CA as distrusted: use a file with plain CERTIFICATE blocks",
  ],
]);
