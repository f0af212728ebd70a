/**
 * V8 and JavaScriptCore have this property. api/errors.ts uses it, and is also type-checked without a runtime's types.
 */
interface ErrorConstructor {
  stackTraceLimit: number;
}
