import packageJson from "../../package.json" with { type: "json" };
import { IMPORTED_LIBRARIES, libraries } from "../../src/cli/commands/licenses/libraries.ts";
import { output } from "./command.ts";
import { npmCommand } from "./npm/tools.ts";

interface Bill {
  readonly metadata: { readonly component: object };
  readonly components: readonly { readonly "bom-ref": string; readonly name: string }[];
  readonly dependencies: readonly { readonly ref: string; readonly dependsOn: readonly string[] }[];
}

/** Returns the executable's CycloneDX bill of materials: its libraries as npm reports them, plus the runtime. */
export function billOfMaterials(): string {
  const bill = JSON.parse(output(...npmCommand(), "sbom", "--package-lock-only", "--sbom-format=cyclonedx")) as Bill;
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
  const refs = new Set(libraries().map(({ name, version }) => `${name}@${version}`));
  // npm marks development dependencies as optional, although the executable contains them.
  const components = bill.components
    .filter((library) => refs.has(library["bom-ref"]))
    // npm also lists a package under each of its aliases.
    .filter((library) => library["bom-ref"].startsWith(`${library.name}@`))
    .map((library) => ({ ...library, scope: "required", properties: [] }));
  const direct = [...refs].filter((ref) => IMPORTED_LIBRARIES.includes(ref.slice(0, ref.lastIndexOf("@"))));
  const own = `${packageJson.name}@${packageJson.version}`;
  const dependencies = [...new Map(bill.dependencies.map((entry) => [entry.ref, entry])).values()]
    .filter(({ ref }) => ref === own || refs.has(ref))
    .map(({ ref, dependsOn }) => ({
      ref,
      dependsOn: dependsOn.filter((other) => (ref === own ? direct.includes(other) : refs.has(other))),
    }));
  const complete = {
    ...bill,
    metadata: { ...bill.metadata, component },
    components: [runtime, ...components],
    dependencies,
  };
  return `${JSON.stringify(complete, null, 2)}\n`;
}
