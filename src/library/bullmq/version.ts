import { MufakatError } from "../client/errors.ts";

/**
 * BullMQ does not export its version, but a queue reports it in its metadata.
 *
 * @param file names the copy of BullMQ, since an application may have several
 */
export function checkBullmqVersion(queueClass: { readonly prototype: object }, file?: string): void {
  const meta = Reflect.get(queueClass.prototype, "metaValues", { libName: "" }) as { version?: string } | undefined;
  const version = meta?.version?.slice(1);
  const [major = 0, minor = 0] = version?.split(".").map(Number) ?? [];
  if (major === 6 && minor >= 2) return;
  const found = `${version ?? "this version"}${file === undefined ? "" : ` (${file})`}`;
  const guide = major < 6 ? ` Read "Upgrading from BullMQ 5" in mufakat's docs/guides/from-bullmq.md first.` : "";
  throw new MufakatError(
    "bad_request",
    `This mufakat works with BullMQ 6.2 to 6.x, not with ${found}. Run \`npm install bullmq@6\`.${guide}`,
  );
}
