import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { useInterval, useReading, useView } from "../data/hooks.ts";
import { findMissing, KINDS, type NamedPage } from "../data/missing.ts";
import { linkTo } from "../data/place.ts";
import { visible } from "../format.ts";
import { Breadcrumbs } from "./breadcrumbs.tsx";
import { CreateKey } from "./key-actions.tsx";
import { Card, type Parent } from "./layout.tsx";
import { Publish } from "./publish.tsx";

const POLL_MS = 3_000;

/** Shows the page of a queue, a topic, a store or one of their items, unless nothing has that name. */
export function UnlessMissing({ page, name, children }: Parent & { page: NamedPage; name: string }): VNode {
  const view = useView();
  const interval = useInterval(POLL_MS);
  const hasExisted = useRef(false);
  // The page reports a failed read itself.
  const { value: suggestions } = useReading(
    async () => (hasExisted.current ? null : findMissing(view, page, name).catch(() => undefined)),
    [page, name],
    hasExisted.current ? "exists" : interval,
  );
  hasExisted.current ||= suggestions === null;
  if (!suggestions) return <>{children}</>;
  return (
    <>
      <Breadcrumbs page={page} queue={name}>
        {page === "queues" && <Publish queue={name} />}
        {page === "stores" && <CreateKey store={name} start="" />}
      </Breadcrumbs>
      <Card title={`There is no ${KINDS[page].noun} of this name`} note="The name is mistyped, or nothing uses it now">
        {suggestions.map((each) => (
          <p key={each.page}>
            Did you mean the {KINDS[each.page].noun}{" "}
            <a href={linkTo(each)}>
              <bdi>{visible(each.name)}</bdi>
            </a>
            ?
          </p>
        ))}
      </Card>
    </>
  );
}
