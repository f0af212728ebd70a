// Tests code that uses a cluster, without starting one.
import { memoryCluster } from "mufakat/testing";

async function sendReport(cluster) {
  const lock = await cluster.tryLock("report");
  if (lock === undefined) return "skipped";
  await lock.release();
  return "sent";
}

const cluster = memoryCluster();
const otherProcess = cluster.connect();
await otherProcess.lock("report");
console.log(await sendReport(cluster)); // prints: skipped
await otherProcess.close();
console.log(await sendReport(cluster)); // prints: sent
await cluster.close();
