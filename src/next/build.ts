import { warnOnce } from "../client/warnings.ts";
import { isLocal, variable } from "./shared-store.ts";

/** What Next.js gives a handler for reading its build. The Edge runtime has neither. */
export interface BuildFiles {
  readonly fs?: { readFileSync(path: string): { toString(): string } } | undefined;
  readonly serverDistDir?: string | undefined;
}

export interface Build {
  /** Tells the builds apart. With a `deploymentId`, they all have the same BUILD_ID. */
  readonly ids: readonly (string | undefined)[];
  /** What `res.revalidate()` puts in its request's header. */
  readonly revalidateSecret?: string | undefined;
  /** The paths of the Pages Router that were not found during the build. */
  readonly notFound?: readonly string[] | undefined;
}

interface PrerenderManifest {
  readonly preview: { readonly previewModeId: string };
  readonly notFoundRoutes: readonly string[];
}

let known: Build | undefined;

/** @returns undefined if the build cannot be told from others, whose pages would refer to scripts that it lacks */
export function currentBuild({ fs, serverDistDir }: BuildFiles): Build | undefined {
  if (known !== undefined) return known;
  const deployment = variable("NEXT_DEPLOYMENT_ID");
  if (isLocal() || fs === undefined) return (known = { ids: [variable("__NEXT_BUILD_ID"), deployment] });
  const read = (name: string): string => fs.readFileSync(`${serverDistDir}/../${name}`).toString();
  try {
    const { preview, notFoundRoutes } = JSON.parse(read("prerender-manifest.json")) as PrerenderManifest;
    const ids = [read("BUILD_ID").trim(), deployment];
    return (known = { ids, revalidateSecret: preview.previewModeId, notFound: notFoundRoutes });
  } catch (error) {
    warnOnce(`Next.js goes on without its cache of pages, because its build cannot be read: ${String(error)}`);
    return undefined;
  }
}
