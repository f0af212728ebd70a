import { readFileSync } from "node:fs";
import { join } from "node:path";

/** A key and its self-signed certificate. */
export interface Certificate {
  readonly keyFile: string;
  readonly certificateFile: string;
  readonly certificate: string;
}

/** @param names such as `DNS:localhost` or `IP:127.0.0.1` */
export function makeCertificate(directory: string, ...names: readonly string[]): Certificate {
  const keyFile = join(directory, "tls.key");
  const certificateFile = join(directory, "tls.crt");
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", keyFile];
  const subject = ["-subj", "/CN=test", "-addext", `subjectAltName=${names.join(",")}`, "-days", "2"];
  const made = Bun.spawnSync(["openssl", "req", "-x509", ...key, "-out", certificateFile, ...subject]);
  if (made.exitCode !== 0) throw new Error(`openssl failed to create a certificate: ${made.stderr.toString()}`);
  return { keyFile, certificateFile, certificate: readFileSync(certificateFile, "utf8") };
}
