export const MAX_DRAWN_OWNERS = 24;

export interface WaitLayout {
  /** Each owner's cell in the grid. Column 0 has the owners that wait for no other owner. */
  readonly places: ReadonlyMap<string, { readonly column: number; readonly row: number }>;
  readonly edges: readonly (readonly [waiter: string, blocker: string])[];
  readonly omittedEdges: number;
}

/** Places each waiter one column after its rightmost blocker, and in no higher row than that blocker. */
export function layOutWaits(graph: Readonly<Record<string, readonly string[]>>): WaitLayout {
  const all = Object.entries(graph).flatMap(([waiter, blockers]) =>
    blockers.map((blocker) => [waiter, blocker] as const),
  );
  const owners = new Set<string>();
  const edges = all.filter((edge) => {
    const fits = owners.size + edge.filter((owner) => !owners.has(owner)).length <= MAX_DRAWN_OWNERS;
    if (fits) owners.add(edge[0]).add(edge[1]);
    return fits;
  });
  const places = new Map<string, { column: number; row: number }>();
  const freeRows: number[] = [];
  const place = (owner: string): void => {
    // Place each owner once, to end the recursion. Anonymous holders share their node's name, so the names can form a
    // cycle even though the real waits cannot.
    if (!owners.delete(owner)) return;
    const blockers = edges.flatMap(([waiter, blocker]) => (waiter === owner ? [blocker] : []));
    blockers.forEach(place);
    const [furthest] = blockers.flatMap((blocker) => places.get(blocker) ?? []).sort((a, b) => b.column - a.column);
    const column = (furthest?.column ?? -1) + 1;
    const row = Math.max(freeRows[column] ?? 0, furthest?.row ?? 0);
    freeRows[column] = row + 1;
    places.set(owner, { column, row });
  };
  [...owners].forEach(place);
  return { places, edges, omittedEdges: all.length - edges.length };
}
