import type { ComponentChildren, VNode } from "preact";
import type { NamedPage } from "../data/missing.ts";
import { linkTo } from "../data/place.ts";
import { shortName, visible } from "../format.ts";
import type { Parent } from "./layout.tsx";

interface Props extends Parent {
  readonly page: NamedPage;
  readonly queue: string;
  /** The title of one job, message or key. */
  readonly item?: string;
  readonly badges?: ComponentChildren;
}

/** The head of the page of a queue, a topic, a store or an item. Its children are the actions. */
export function Breadcrumbs({ page, queue, item, badges, children }: Props): VNode {
  const name = <bdi>{visible(queue)}</bdi>;
  return (
    <div class="row spread">
      <h2>
        <a href={linkTo({ page })}>All {page === "jobs" ? "queues" : page}</a> /{" "}
        {item === undefined ? (
          name
        ) : (
          <>
            <a href={linkTo({ page, name: queue })}>{name}</a> / <bdi>{shortName(item, 300)}</bdi>
          </>
        )}{" "}
        {badges}
      </h2>
      <div class="row">{children}</div>
    </div>
  );
}
