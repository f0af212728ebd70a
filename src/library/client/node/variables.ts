import { readFileSync } from "node:fs";
import { messageOf } from "../../../core/kernel/thrown.ts";
import type { ClientSettings } from "../backend-access.ts";
import { MufakatError } from "../errors.ts";
import { readFileText, readPem } from "../file-contents.ts";
import type { Reader } from "../values.ts";
import { warnOnce } from "../warnings.ts";

/** Reads the variables that the `mufakat` command reads too. @returns undefined without MUFAKAT_URL */
export function readVariables(): ClientSettings | undefined {
  const addresses = process.env["MUFAKAT_URL"]?.match(/[^\s,]+/g);
  if (!addresses) return undefined;
  const ca = readCa();
  return {
    urls: addresses.map((address) =>
      ca !== undefined && /^[^/]+:\d+$/.test(address) ? `https://${address}` : address,
    ),
    token: process.env["MUFAKAT_TOKEN"] || readToken(),
    ca,
  };
}

export function readCa(): string | undefined {
  return readNamedFile("MUFAKAT_CA", readPem);
}

export function readToken(): string | undefined {
  const token = readNamedFile("MUFAKAT_TOKEN_FILE", readFileText);
  if (token?.trim() === "") {
    warnOnce("the file in MUFAKAT_TOKEN_FILE is empty, so the client sends no token. Write the token into it.");
  }
  return token;
}

function readNamedFile(variable: string, read: Reader<string>): string | undefined {
  const path = process.env[variable];
  return path ? read(readBytes(variable, path), `The file in ${variable}`) : undefined;
}

function readBytes(variable: string, path: string): Uint8Array {
  try {
    return readFileSync(path);
  } catch (error) {
    // The message leaves out the value, which may be a token in the wrong variable.
    const why = (error as { code?: string }).code ?? messageOf(error);
    throw new MufakatError("bad_request", `${variable} must be the path of a readable file (${why}).`);
  }
}
