/** The input is not a complete, valid backup. The message continues a sentence after "FILE " and has no full stop. */
export class BackupError extends Error {
  override name = "BackupError";

  constructor(
    readonly code: "not_a_backup" | "other_format" | "damaged_backup" | "foreign_backup" | "partial_backup",
    message: string,
  ) {
    super(message);
  }
}
