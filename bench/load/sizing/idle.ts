import { figure } from "../report/markdown.ts";
import type { Size } from "../report/sizes.ts";
import { threeNodes } from "../servers/mufakat.ts";
import { IDLE_QUEUES, idleWith } from "../workloads/idle.ts";
import { type Sizer, measureSize } from "./sizer.ts";

export const sizeIdle: Sizer = async (stage, { seconds }) => {
  const sizes: Size[] = [];
  for (const queues of [0, IDLE_QUEUES]) {
    const watch = idleWith(queues);
    // The nodes rest for one turn first.
    await watch(stage, seconds);
    const { value } = await watch(stage, seconds);
    const state = queues === 0 ? "idle" : `idle, ${figure(stage.sized(queues))} queues`;
    sizes.push({ ...measureSize(state, await threeNodes(stage)), note: `${figure(value, 1)} % of a core` });
  }
  return sizes;
};
