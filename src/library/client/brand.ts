/**
 * Makes `instanceof` accept the instances of every copy of a class. A process has several copies if it loads both the
 * ES module and CommonJS, or both packages. A subclass needs a brand of its own.
 */
export function brand(type: { readonly prototype: object }, name: string): void {
  const mark = Symbol.for(`mufakat.${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: typeof type, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      // Use `in`, because some proxies throw when a member that they lack is read.
      return typeof value === "object" && value !== null && mark in value;
    },
  });
}
