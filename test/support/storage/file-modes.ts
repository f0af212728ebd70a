/** The mode of a file that was created for its owner alone. Windows has no such modes, and reports every writable file alike. */
export const PRIVATE_MODE = process.platform === "win32" ? 0o666 : 0o600;
