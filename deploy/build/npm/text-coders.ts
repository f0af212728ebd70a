/**
 * The CommonJS build takes these classes from here, because Jest's jsdom environment hides the globals. An import of
 * `node:util` would put a module of Node into bundles for browsers.
 */
export const { TextEncoder, TextDecoder } =
  globalThis.TextEncoder === undefined ? globalThis.process.getBuiltinModule("node:util") : globalThis;
