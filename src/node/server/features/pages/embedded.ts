import { bundlePage } from "./bundle.ts" with { type: "macro" };

/** The build replaces this call with its result. */
export const embeddedPage: ReturnType<typeof bundlePage> = bundlePage();
