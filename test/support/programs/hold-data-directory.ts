import { openDataDirectory } from "../../../src/node/io/disk/data-directory.ts";

// This process opens the data directory, prints "open" and holds the directory until it is killed.
const [path = "", clusterName = "", nodeId = ""] = process.argv.slice(2);
const made = { clusterId: "c1", clusterName, nodeId };
const fresh = () => ({ ...made, replica: 1, membership: undefined, shards: 0 });
openDataDirectory(path, { ...made, fresh, identity: () => 1 });
// The lock must survive garbage collection of the returned handle.
Bun.gc(true);
console.log("open");
setInterval(() => {}, 1000);
