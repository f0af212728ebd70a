import packageJson from "../../../../../package.json" with { type: "json" };

/** Defined by `deploy/build/build.ts`, and absent when running from source. */
declare const MUFAKAT_COMMIT: string;

/** The version of this program. */
export const version: string = packageJson.version;

/** The commit that the executable was built from. */
export const commit: string | undefined =
  typeof MUFAKAT_COMMIT === "string" && MUFAKAT_COMMIT !== "" ? MUFAKAT_COMMIT : undefined;
