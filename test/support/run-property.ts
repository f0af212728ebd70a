import * as fc from "fast-check";

/** Like `fc.assert`, but returns a failure instead of throwing it. */
export async function runProperty<Inputs>(
  property: fc.Property<Inputs>,
  parameters: fc.Parameters<NoInfer<Inputs>>,
): Promise<fc.RunDetails<Inputs>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Inputs>>();
  const plugins = [...(parameters.plugins ?? []), () => ({ onAllRunsComplete: resolve })];
  await fc.assert(property, { ...parameters, noDefaultPlugins: true, plugins });
  return promise;
}
