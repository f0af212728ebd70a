import { HttpClients } from "../clients/http-clients.ts";
import { figure } from "../report/markdown.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { MIB, residentMiBOf } from "../servers/usage.ts";
import { untilCacheServes } from "../workloads/cache/workloads.ts";
import { type Sizer, measureSize } from "./sizer.ts";

const VALUES = 100_000;
const VALUE = "x".repeat(1_024);

export const sizeCache: Sizer = async (stage, { warmSeconds, seconds }) => {
  const values = stage.sized(VALUES);
  const node = await startMufakat(stage, 1, () => ["--cache-mib=512"]);
  using clients = await HttpClients.open(await untilCacheServes(node), 16);
  const memoryAfterWrites = async (keyOf: (number: number) => string): Promise<number> => {
    await clients.share(values, (connection, number) => connection.call("PUT", `/cache/${keyOf(number)}`, VALUE));
    // The runtime takes some seconds to return freed memory to the operating system.
    await Bun.sleep((warmSeconds + seconds) * 1000);
    return residentMiBOf(node.pids);
  };
  // The baseline does as many writes, to one key, so that the garbage of request handling cancels out.
  const baselineMiB = await memoryAfterWrites(() => "one");
  const takenMiB = (await memoryAfterWrites((number) => `value-${number}`)) - baselineMiB;
  const note = `${figure((takenMiB * MIB) / (values * VALUE.length), 1)} B per stored byte`;
  return [{ ...measureSize(`${figure(values)} cached values of 1 kB, 1 node`, node), note }];
};
