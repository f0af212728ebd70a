/** The input is not a complete, valid backup. The message continues a sentence after "FILE " and has no full stop. */
export class BackupError extends Error {
  override name = "BackupError";

  constructor(
    readonly code:
      | "not_a_backup"
      | "other_format"
      | "damaged_backup"
      | "foreign_backup"
      | "partial_backup"
      | "wrong_key",
    message: string,
  ) {
    super(message);
  }
}

/** The input must be decrypted first. */
export class EncryptedBackupError extends BackupError {
  constructor() {
    super("not_a_backup", "is encrypted with age");
  }
}
