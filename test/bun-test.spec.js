// A preload cannot see the arguments of `bun test`. But Bun runs the files of a folder before those of its subfolders, so
// this one comes first whenever no path narrows the run. test/run.ts leaves it out, because its name lacks `.test`.
console.error(`Without a path, \`bun test\` would run every tier, which takes hours. Run one of these:

  bun run test                                      the quick tests, like npm test
  bun run test:all redis                            all files with "redis" in their path
  bun test test/unit/core/ring/hash-ring.test.ts    one file
`);
process.exit(64);
