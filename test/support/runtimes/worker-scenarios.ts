/** Serves the scenarios on workerd. */
import { answer } from "./scenarios.ts";

// oxlint-disable-next-line import/no-default-export -- workerd looks for it
export default {
  fetch: async (request: Request) => new Response(request.method === "POST" ? await answer(await request.text()) : ""),
};
