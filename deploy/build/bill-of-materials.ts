import packageJson from "../../package.json" with { type: "json" };
import { output } from "./command.ts";

interface Bill {
  readonly metadata: { readonly component: object };
  readonly components: readonly { readonly purl: string }[];
}

/** Returns the executable's CycloneDX bill of materials: the libraries that npm reports, plus the runtime. */
export function billOfMaterials(): string {
  const bill = JSON.parse(output("npm", "sbom", "--omit=dev", "--sbom-format=cyclonedx")) as Bill;
  const bun = packageJson.devDependencies.bun;
  const runtime = {
    "bom-ref": `bun@${bun}`,
    type: "platform",
    name: "bun",
    version: bun,
    purl: `pkg:npm/bun@${bun}`,
    licenses: [{ license: { id: "MIT" } }],
  };
  const component = { ...bill.metadata.component, type: "application", name: packageJson.name };
  // The @oven/… package is the runtime, which is already listed.
  const libraries = bill.components.filter(({ purl }) => !purl.includes("%40oven/"));
  const complete = { ...bill, metadata: { ...bill.metadata, component }, components: [runtime, ...libraries] };
  return `${JSON.stringify(complete, null, 2)}\n`;
}
