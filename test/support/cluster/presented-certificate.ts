import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { connect } from "node:tls";

/** The fingerprint of the certificate that a loopback port presents. @param socket an open connection to it */
export function presentedAt(port: number, socket?: Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    const secured = connect({ host: "127.0.0.1", port, socket, rejectUnauthorized: false }, () => {
      resolve(secured.getPeerCertificate().fingerprint256);
      secured.destroy();
    }).on("error", reject);
  });
}

export function fingerprintOf(file: string): string {
  return new X509Certificate(readFileSync(file)).fingerprint256;
}
