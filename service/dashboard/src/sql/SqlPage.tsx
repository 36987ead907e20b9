import type { CallOptions } from "@connectrpc/connect";
import { Box, Button, VisuallyHidden } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { Link, useSearchParams } from "react-router";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { useSession } from "../auth/session";
import { Empty, Loading, QueryState } from "../components/states";
import { Program_Kind } from "../gen/weir/v1/hosted_pb";
import { draftKey, type Draft } from "./draft";
import { DraftMenu } from "./drafts/DraftMenu";
import { FIRST_DRAFT, useDrafts } from "./drafts/useDrafts";
import { STARTER } from "./examples";
import { fromGroups } from "./properties";
import { Workspace } from "./Workspace";

const EMPTY: Draft = { sql: "", properties: [], version: 0 };
const EXAMPLE: Draft = { ...EMPTY, sql: STARTER };

export default function SqlPage() {
  const application = useSearchParams()[0].get("application") ?? "";
  useDocumentTitle(`${application ? `${application} · ` : ""}SQL editor · Weir`);
  return (
    <>
      <VisuallyHidden component="h1">SQL editor</VisuallyHidden>
      {application ? <ApplicationSql key={application} name={application} /> : <NamedDrafts />}
    </>
  );
}

function NamedDrafts() {
  const drafts = useDrafts();
  const { current, storageKey } = drafts;
  const base = current.id === FIRST_DRAFT.id ? EXAMPLE : EMPTY;
  return (
    <Workspace
      key={storageKey}
      application=""
      storageKey={storageKey}
      base={base}
      drafts={<DraftMenu drafts={drafts} />}
    />
  );
}

function ApplicationSql({ name }: { name: string }) {
  const storageKey = draftKey(useSession().name, name);
  const query = usePoll(["sql", "application", name], (options) => readSql(name, options), { intervalMs: false });
  // An edit must not start from a cached version.
  if (!query.isFetchedAfterMount) return <Loading />;
  if (query.data) return <Workspace application={name} storageKey={storageKey} base={query.data} />;
  const unavailable = (title: string) => (
    <Empty
      title={title}
      action={
        <Button component={Link} to="/sql" variant="default">
          Open the editor without it
        </Button>
      }
    />
  );
  return (
    <Box p="lg">
      <QueryState query={query} notFound={unavailable(`The application "${name}" does not exist`)}>
        {() => unavailable(`The application "${name}" runs a Flink program, not a SQL script`)}
      </QueryState>
    </Box>
  );
}

/** The application's latest version, or null if it is not SQL. */
async function readSql(name: string, options: CallOptions): Promise<Draft | null> {
  const { targetVersion, version } = await api.applications.getApplication({ name }, options);
  const { number = 0n, spec } = targetVersion ?? version ?? {};
  const { kind, sql } = await api.applications.getCode({ name, version: number }, options);
  if (kind !== Program_Kind.SQL && kind !== Program_Kind.UNSPECIFIED) return null;
  return { sql, properties: fromGroups(spec?.properties ?? {}), version: Number(number) };
}
