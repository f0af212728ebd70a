/** The part of the URL after `#`. It holds all that a page shows, so that a link or a reload leads to the same view. */
export interface Place {
  readonly page: string;
  /** A queue, a topic, a store, or the start of a lock's name. */
  readonly name?: string | undefined;
  /** The id of a job or a message, or a store's key. */
  readonly id?: string | undefined;
  /** The tab of a queue's page, or the switch that narrows a list. */
  readonly state?: string | undefined;
  /** The text in the search box. */
  readonly q?: string | undefined;
  /** The error text whose group of failures is selected. */
  readonly error?: string | undefined;
}

const PARAMETERS = ["name", "id", "state", "q", "error"] as const;

export function placeOf(hash: string): Place {
  const [, page = "", query] = /^#?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const given = new URLSearchParams(query);
  return { page, ...Object.fromEntries(PARAMETERS.map((name) => [name, given.get(name) ?? undefined])) };
}

export function linkTo(place: Place): string {
  const query = new URLSearchParams();
  for (const name of PARAMETERS) if (place[name] !== undefined) query.set(name, place[name]);
  return query.size === 0 ? `#${place.page}` : `#${place.page}?${query}`;
}
