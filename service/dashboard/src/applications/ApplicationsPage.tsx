import { Button, Group, Pagination, SegmentedControl, TextInput } from "@mantine/core";
import { useHotkeys } from "@mantine/hooks";
import { CodeIcon, SearchIcon, UploadIcon } from "@primer/octicons-react";
import { useRef } from "react";
import { Link, useNavigate } from "react-router";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { ActionButton } from "../components/ActionButton";
import { Page } from "../components/Page";
import { Panel } from "../components/Panel";
import { Empty, QueryState } from "../components/states";
import { formatCount } from "../format";
import type { ApplicationSummary } from "../gen/weir/v1/application_pb";
import { deployPath } from "../paths";
import { useUrlState } from "../useUrlState";
import { ApplicationTable } from "./ApplicationTable";
import { DEFAULT_SORT, FILTERS, selectRows } from "./listRows";

const PAGE_SIZE = 50;
const TREND_SAMPLES = 20;
const TREND_INTERVAL_MS = 5000;

export function ApplicationsPage() {
  const navigate = useNavigate();
  const query = usePoll(["applications"], (options) => api.applications.listApplications({}, options));
  const deploy = (
    <ActionButton
      scope="application"
      variant="filled"
      leftSection={<UploadIcon />}
      onClick={() => void navigate(deployPath())}
    >
      Deploy
    </ActionButton>
  );
  return (
    <Page title="Applications" actions={deploy}>
      <QueryState query={query}>
        {({ applications }) => (applications.length ? <List applications={applications} /> : <NoApplications />)}
      </QueryState>
    </Page>
  );
}

function NoApplications() {
  const editor = (
    <Button component={Link} to="/sql" variant="default" leftSection={<CodeIcon />}>
      Open the SQL editor
    </Button>
  );
  return (
    <Panel>
      <Empty title="No applications yet" action={editor}>
        An application is a SQL script or a Flink program that Weir keeps running. Write one in the SQL editor, or
        deploy a file.
      </Empty>
    </Panel>
  );
}

function List({ applications }: { applications: ApplicationSummary[] }) {
  const [search, setSearch] = useUrlState("search");
  const [show, setShow] = useUrlState("show", "all");
  const [sort, setSort] = useUrlState("sort", DEFAULT_SORT);
  const [pageText, setPage] = useUrlState("page", "1");
  const searchInput = useRef<HTMLInputElement>(null);
  useHotkeys([["/", () => searchInput.current?.focus()]]);
  const metrics = usePoll(
    ["recent metrics", TREND_SAMPLES],
    (options) => api.monitor.listRecentMetrics({ samples: TREND_SAMPLES }, options),
    { intervalMs: TREND_INTERVAL_MS },
  );

  const rows = selectRows(applications, metrics.data?.jobs ?? [], { search, show, sort });
  const pages = Math.ceil(rows.length / PAGE_SIZE);
  const page = Math.max(1, Math.min(Number.parseInt(pageText) || 1, pages));
  const fromFirstPage = (set: (value: string) => void) => (value: string) => {
    set(value);
    if (pageText !== "1") setPage("1");
  };
  const filters = FILTERS.map(({ value, label, matches }) => ({
    value,
    label: `${label} (${formatCount(applications.filter(matches).length)})`,
  }));
  return (
    <>
      <Group justify="space-between" gap="xs">
        <TextInput
          ref={searchInput}
          type="search"
          aria-label="Search applications"
          placeholder="Search by name, description or tag"
          leftSection={<SearchIcon />}
          w={{ base: "100%", sm: 320 }}
          value={search}
          onChange={(event) => fromFirstPage(setSearch)(event.currentTarget.value)}
        />
        <SegmentedControl aria-label="Show" size="xs" data={filters} value={show} onChange={fromFirstPage(setShow)} />
      </Group>
      <Panel flush>
        {rows.length ? (
          <ApplicationTable
            rows={rows.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE)}
            sort={sort}
            onSort={fromFirstPage(setSort)}
          />
        ) : (
          <Empty title="No application matches">Change the search or the filter.</Empty>
        )}
      </Panel>
      <Pagination
        hideWithOnePage
        size="sm"
        mx="auto"
        total={pages}
        value={page}
        onChange={(next) => setPage(String(next))}
        getControlProps={(control) => ({ "aria-label": `Go to the ${control} page` })}
      />
    </>
  );
}
