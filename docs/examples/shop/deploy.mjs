// Tells the cluster where the shop is. Run it at each deploy: it changes nothing unless a value has changed.
import { connect } from "mufakat";

const { SHOP_URL, PUSH_SECRET: secret, REPORT_CRON: cron = "0 3 * * *" } = process.env;
const cluster = connect();

await cluster.queue("shop.orders").push({ url: `${SHOP_URL}/hooks/order`, secret, concurrency: 10, timeoutMs: 10_000 });

// Only the first deploy fills the stock.
await cluster.store("shop.orders").update("stock:tea", (left) => (left === undefined ? 100 : undefined));

const reports = cluster.queue("shop.reports");
await reports.push({ url: `${SHOP_URL}/hooks/report`, secret, concurrency: 1 });
await reports.schedule("nightly", { cron, zone: "Asia/Jakarta", overlap: "skip", data: {} });

await cluster.close();
