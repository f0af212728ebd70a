import { render, type VNode } from "preact";
import { useEffect, useErrorBoundary, useMemo, useState } from "preact/hooks";
import { messageOf } from "../core/kernel/thrown.ts";
import { useEvent, ViewContext } from "./data/hooks.ts";
import { Live, type View } from "./data/live.ts";
import type { NamedPage } from "./data/missing.ts";
import { linkTo, type Place, placeOf } from "./data/place.ts";
import { shortName } from "./format.ts";
import { CachePage } from "./pages/cache.tsx";
import { ClusterPage } from "./pages/cluster.tsx";
import { JobPage } from "./pages/job.tsx";
import { JobQueuePage } from "./pages/job-queue.tsx";
import { JobsPage } from "./pages/jobs.tsx";
import { LedgerPage } from "./pages/ledger.tsx";
import { LocksPage } from "./pages/locks.tsx";
import { MessagePage } from "./pages/message.tsx";
import { OverviewPage } from "./pages/overview.tsx";
import { PerformancePage } from "./pages/performance.tsx";
import { QueuePage } from "./pages/queue.tsx";
import { QueuesPage } from "./pages/queues.tsx";
import { StorePage } from "./pages/store.tsx";
import { StoreKeyPage } from "./pages/store-key.tsx";
import { StoresPage } from "./pages/stores.tsx";
import { TopicPage } from "./pages/topic.tsx";
import { TopicsPage } from "./pages/topics.tsx";
import { Confirmations } from "./parts/actions.tsx";
import { AgeWarning, Faults, HealthBadge } from "./parts/health.tsx";
import { Empty, Notice, type Parent } from "./parts/layout.tsx";
import { UnlessMissing } from "./parts/missing.tsx";
import { SignIn, useToken } from "./parts/sign-in.tsx";

interface Section {
  readonly title: string;
  /** SVG path data for a 24 × 24 view box. */
  readonly icon: string;
  readonly Page: (props: { place: Place }) => VNode;
  /** The pages of one queue, topic or store, and of one of its jobs, messages or keys. */
  readonly Queue?: (props: { queue: string; place: Place }) => VNode;
  readonly Item?: (props: { queue: string; id: string }) => VNode;
}

const OVERVIEW: Section = { title: "Overview", Page: OverviewPage, icon: "M6 16v-5a6 6 0 0 1 12 0v5l2 2H4zM10 21h4" };
const SECTIONS: readonly Section[] = [
  OVERVIEW,
  { title: "Jobs", Page: JobsPage, Queue: JobQueuePage, Item: JobPage, icon: "M3 8h18v12H3zM9 8V4h6v4M3 13h18" },
  {
    title: "Queues",
    Page: QueuesPage,
    Queue: QueuePage,
    Item: MessagePage,
    icon: "M3 6v12M8 6v12M13 6v12M18 8l4 4-4 4",
  },
  { title: "Topics", Page: TopicsPage, Queue: TopicPage, icon: "M3 12h18M9 12l5-7h7M9 12l5 7h7" },
  {
    title: "Stores",
    Page: StoresPage,
    Queue: StorePage,
    Item: StoreKeyPage,
    icon: "M4 6a8 3 0 0 0 16 0A8 3 0 0 0 4 6v12a8 3 0 0 0 16 0V6M4 12a8 3 0 0 0 16 0",
  },
  { title: "Locks", Page: LocksPage, icon: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4M12 15v2" },
  { title: "Cache", Page: CachePage, icon: "M14 2 5 14h6l-1 8 9-12h-6z" },
  { title: "Ledger", Page: LedgerPage, icon: "M5 3h14v18H5zM9 8h6M9 14l2 2 4-4" },
  { title: "Cluster", Page: ClusterPage, icon: "M9 3h6v6H9zM2 16h6v5H2zM16 16h6v5h-6zM12 9v3M5 16v-4h14v4" },
  { title: "Performance", Page: PerformancePage, icon: "M3 4v16h18M7 15l4-5 4 3 5-7" },
];

/** Keeps the path prefix of a reverse proxy. */
const NODE_URL = location.origin + location.pathname.replace(/\/ui\/?$/, "");

function App(): VNode {
  const [token, setToken] = useToken();
  const live = useLive(token);
  const place = usePlace();
  const section = SECTIONS.find((each) => each.title.toLowerCase() === place.page) ?? OVERVIEW;
  const { title } = section;
  const view = live.view();
  const subject = section.Queue ? [place.id, place.name].flatMap((part) => (part ? shortName(part, 60) : [])) : [];
  document.title = [...subject, title, "mufakat"].join(" · ");
  return (
    <Confirmations caller={view?.caller}>
      <Navigation current={title} view={view} />
      <main>
        <div class="row spread">
          <div class="row">
            <h1 tabIndex={-1}>{title}</h1>
            <span role="status">{view && <HealthBadge view={view} />}</span>
          </div>
          <div class="row">
            {view?.token && (
              <span class="muted">
                {view.token.label} ({view.token.role})
              </span>
            )}
            {token !== undefined && <button onClick={() => setToken(undefined)}>Sign out</button>}
            {(view !== undefined || live.isPaused) && (
              <button aria-pressed={live.isPaused} onClick={() => live.togglePause()}>
                Freeze view
              </button>
            )}
          </div>
        </div>
        {view === undefined ? (
          <Disconnected live={live} hasToken={token !== undefined} onToken={setToken} />
        ) : (
          <ViewContext.Provider value={view}>
            <Faults view={view} areListed={section === OVERVIEW} />
            <Boundary key={subjectOf(place)}>{pageOf(section, place)}</Boundary>
            <AgeWarning view={view} />
          </ViewContext.Provider>
        )}
      </main>
    </Confirmations>
  );
}

function pageOf({ Page, Queue, Item }: Section, place: Place): VNode {
  const { name, id } = place;
  if (!name || !Queue) return <Page place={place} />;
  return (
    <UnlessMissing page={place.page as NamedPage} name={name}>
      {id && Item ? <Item queue={name} id={id} /> : <Queue queue={name} place={place} />}
    </UnlessMissing>
  );
}

/**
 * Identifies the page that a URL fragment shows. A change in the rest of the fragment, such as the search text, does
 * not count as a navigation.
 */
function subjectOf({ page, name, id }: Place): string {
  return linkTo({ page, name, id });
}

function usePlace(): Place {
  const [place, setPlace] = useState(() => placeOf(location.hash));
  useEvent(window, "hashchange", () => {
    const next = placeOf(location.hash);
    setPlace(next);
    if (subjectOf(next) === subjectOf(place)) return;
    document.querySelector("h1")?.focus();
    scrollTo(0, 0);
  });
  return place;
}

/** Creates the {@link Live} connection. All replies that arrive within one animation frame cause a single render. */
function useLive(token: string | undefined): Live {
  const [, setFrame] = useState(0);
  const live = useMemo(() => {
    let frame = 0;
    return new Live(NODE_URL, token, () => {
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(setFrame);
    });
  }, [token]);
  useEffect(() => () => live.close(), [live]);
  return live;
}

function Navigation({ current, view }: { current: string; view: View | undefined }): VNode {
  const cluster = view?.figures.cluster;
  return (
    <header class="side">
      <p class="brand">
        <svg viewBox="0 0 24 24" aria-hidden="true">
          <circle class="hue-0" cx={12} cy={6} r={5} />
          <circle class="hue-2" cx={5} cy={18} r={5} />
          <circle class="hue-1" cx={19} cy={18} r={5} />
        </svg>
        mufakat
      </p>
      <nav aria-label="Pages">
        {SECTIONS.map(({ title, icon }) => (
          <a key={title} href={`#${title.toLowerCase()}`} aria-current={title === current ? "page" : undefined}>
            <svg viewBox="0 0 24 24" aria-hidden="true">
              <path d={icon} />
            </svg>
            {title}
          </a>
        ))}
      </nav>
      {cluster && (
        <p class="muted">
          Cluster <b>{cluster.cluster_name}</b>, through {cluster.node_id}
        </p>
      )}
    </header>
  );
}

function Disconnected({
  live: { error },
  hasToken,
  onToken,
}: {
  live: Live;
  hasToken: boolean;
  onToken: (token: string) => void;
}): VNode {
  if (error === undefined) return <Empty>Connecting…</Empty>;
  if (error.status === 401) return <SignIn refusal={hasToken ? error.message : undefined} onToken={onToken} />;
  return (
    <Notice tone="bad">
      {error.status === undefined && "No node answers. "}
      {error.message} The page keeps trying.
    </Notice>
  );
}

function Boundary({ children }: Parent): VNode {
  const error: unknown = useErrorBoundary()[0];
  return error ? <Notice tone="bad">This page failed: {messageOf(error)}. Reload it.</Notice> : <>{children}</>;
}

render(<App />, document.getElementById("app") ?? document.body);
