import { z } from "zod";

/** A cached value as raw bytes with their content type. */
export class Content {
  constructor(
    readonly bytes: Uint8Array,
    readonly type: string,
  ) {}

  /** The form used inside a JSON reply. */
  toJSON(): z.output<typeof contentText> {
    return { type: this.type, base64: this.bytes.toBase64() };
  }
}

const contentText = z.strictObject({ type: z.string(), base64: z.string() });
/** The schema of {@link Content} inside a JSON reply. */
export const AnyContent = z.union([z.instanceof(Content), contentText]);

/** Whether a value of this content type can be embedded in JSON verbatim. */
export function isJsonType(contentType: string): boolean {
  return contentType === "application/json" || /^application\/json\s*(;|$)/i.test(contentType);
}
