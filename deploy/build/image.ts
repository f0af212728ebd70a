/**
 * `npm run image` builds mufakat:VERSION and mufakat:latest. Add `-- --base IMAGE` to take glibc from another image.
 */
import { parseArgs } from "node:util";
import packageJson from "../../package.json" with { type: "json" };
import { buildImage } from "./build-image.ts";

const { values } = parseArgs({ args: process.argv.slice(2), options: { base: { type: "string" } } });
const tags = [`mufakat:${packageJson.version}`, "mufakat:latest"];
buildImage({ tags, ...(values.base === undefined ? {} : { base: values.base }) });
console.log(tags.join(", "));
