/** Draws a day in a shop of the application `storefront`, and runs it. */
import { Prng } from "../../../src/core/kernel/prng.ts";
import type { Outcome, Revalidation, Shop } from "./next-shop.ts";
import type { Site } from "./next-site.ts";

export type Step =
  | { readonly visit: string }
  | { readonly isDown: boolean }
  /** Changes the products, and revalidates in the Server Action of a cart, or else in a Route Handler. */
  | { readonly change: readonly string[]; readonly how: Revalidation & { profile?: "max" }; readonly cart?: string };

const PRODUCTS = 20;
const EVENTS = 150;
/** The events for which the database stays down. */
const OUTAGE_EVENTS = 6;
const RUSH_VISITORS = 12;
const RUSH_ROUNDS = 15;
const PRERENDERED = ["products", "products", "categories", "brands", "offers"];
const DYNAMIC = ["lists", "search", "cart", "api/feed"];
const ROUTES = [...PRERENDERED, ...DYNAMIC];

/** @param name the prefix of the shop's ids */
export function drawSession(seed: number, name: string): Step[] {
  const random = new Prng(seed);
  // A few products get most of the visits.
  const product = (): string => `${name}-${Math.floor(PRODUCTS * random.next() ** 3)}`;
  const steps: Step[] = [];
  for (let event = 0, downUntil = -1; event < EVENTS; event++) {
    if (event === downUntil) steps.push({ isDown: false });
    const id = product();
    if (event < downUntil) steps.push(drawVisitInOutage(random, id, steps));
    else if (random.chance(0.8)) steps.push({ visit: `/${random.pick(ROUTES)}/${id}` });
    else steps.push(...drawChange(random, name, id, `/orders/${name}-${event}`));
    if (event < downUntil || !random.chance(0.04)) continue;
    steps.push({ isDown: true });
    downUntil = event + 1 + OUTAGE_EVENTS;
  }
  return [...steps, { isDown: false }];
}

/**
 * Leaves out first visits to prerendered pages. Such a response races with the page's prerender for a stale function, and
 * fails if it loses. With any cache, that is a matter of chance.
 */
function drawVisitInOutage(random: Prng, id: string, earlier: readonly Step[]): Step {
  const visits = earlier.filter((step) => "visit" in step);
  return visits.length > 0 && random.chance(0.5) ? random.pick(visits) : { visit: `/${random.pick(DYNAMIC)}/${id}` };
}

function drawChange(random: Prng, name: string, id: string, order: string): Step[] {
  const cart = `/cart/${id}`;
  const shared = `${name}-${random.pick(["menu", "settings", "footer"])}`;
  const all = Array.from({ length: PRODUCTS }, (_, at) => `${name}-${at}`);
  const page = `/${random.pick(ROUTES)}/${id}`;
  const purchase: Step[] = [{ change: [], how: { path: cart }, cart }, { visit: order }];
  return random.pick<Step[]>([
    purchase,
    purchase,
    [{ change: [], how: { path: `/cart/${name}-other` } }, { visit: order }],
    [{ change: [id], how: { path: page } }, { visit: `/search/${id}` }, { visit: page }],
    [{ change: [id], how: { tag: id } }],
    [{ change: [id], how: { tag: id }, cart }],
    [{ change: [id], how: { tag: id, profile: "max" } }],
    [{ change: [shared], how: { tag: shared, ...(random.chance(0.5) && { profile: "max" }) } }],
    [{ change: all, how: { tag: `${name}-products`, profile: "max" } }],
  ]);
}

/**
 * Sends each step to a random server, and waits until that server is idle.
 *
 * @param afterStep may cause faults
 */
export async function runSession(
  seed: number,
  steps: readonly Step[],
  shop: Shop,
  afterStep?: (step: Step, at: number) => Promise<void>,
): Promise<Outcome> {
  const random = new Prng(seed);
  const { database } = shop;
  shop.takeOutcome();
  for (const [at, step] of steps.entries()) {
    const site = random.pick(shop.sites);
    if ("isDown" in step) database.isDown = step.isDown;
    else if ("visit" in step) await shop.visit(site, step.visit);
    else {
      const { change, how, cart } = step;
      for (const id of change) database.change(id);
      await (cart === undefined ? shop.callRoute(site, how, change) : shop.callAction(site, cart, how, change));
    }
    await site.idle();
    await afterStep?.(step, at);
  }
  return shop.takeOutcome();
}

/** Visitors open new URLs, while buyers revalidate their own carts and a webhook revalidates pages that nobody visits. */
export async function runRush(name: string, shop: Shop, buyers: number): Promise<Outcome> {
  const { database, sites } = shop;
  const siteAt = (at: number): Site => sites[at % sites.length]!;
  for (const site of sites) await shop.visit(site, `/lists/${name}-0`).then(() => site.idle());
  shop.takeOutcome();
  const buy = async (buyer: number, round: number): Promise<void> => {
    const id = `${name}-${buyer}`;
    const cart = `/cart/${id}`;
    database.change(id);
    await shop.callAction(siteAt(round), cart, { path: cart }, [id]);
    // The action's server waits for its own writes. The other one would load the data again if it came before them.
    for (const at of [round, round + 1]) await shop.visit(siteAt(at), cart);
  };
  const browse = async (visitor: number, round: number): Promise<void> => {
    await siteAt(visitor).revalidate({ path: `/products/${name}-${visitor * RUSH_ROUNDS + round}` });
    for (const at of [0, 1]) await shop.visit(siteAt(at), `/orders/${name}-${visitor}x${round}x${at}`);
  };
  const repeat = (count: number, step: typeof buy): Promise<void>[] =>
    Array.from({ length: count }, async (_, client) => {
      for (let round = 0; round < RUSH_ROUNDS; round++) await step(client, round);
    });
  await Promise.all([...repeat(buyers, buy), ...repeat(RUSH_VISITORS, browse)]);
  for (const site of sites) await site.idle();
  return shop.takeOutcome();
}

/** @param reference the outcomes of the same sessions with Next.js's own cache */
export function countsOf(outcomes: readonly Outcome[], reference: readonly Outcome[]) {
  const pages = outcomes.flatMap((outcome) => outcome.pages);
  const ownPages = reference.flatMap((outcome) => outcome.pages);
  const isOlder = pages.flatMap((page, at) =>
    [...(page ?? [])].map(([name, version]) => version < (ownPages[at]?.get(name) ?? 0)),
  );
  return {
    requests: pages.length,
    values: isOlder.length,
    queries: outcomes.reduce((sum, { queries }) => sum + queries, 0),
    failedRequests: pages.filter((page) => page === undefined).length,
    olderThanOwnCache: isOlder.filter(Boolean).length,
    olderThanInvalidation: outcomes.flatMap(({ invalidated }) => invalidated).length,
  };
}
