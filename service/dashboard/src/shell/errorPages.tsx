import { Button } from "@mantine/core";
import { Link, useRouteError } from "react-router";
import { Page } from "../components/Page";
import { Panel } from "../components/Panel";
import { Empty } from "../components/states";

export function NotFoundPage() {
  const home = (
    <Button component={Link} to="/applications" variant="default">
      Go to applications
    </Button>
  );
  return (
    <Page title="Page not found">
      <Panel>
        <Empty title="There is no page at this address" action={home} />
      </Panel>
    </Page>
  );
}

export function CrashPage() {
  const error = useRouteError();
  const reload = <Button onClick={() => window.location.reload()}>Reload</Button>;
  return (
    <Page title="Cannot show this page">
      <Panel>
        <Empty title={error instanceof Error ? error.message : "Unknown error"} action={reload}>
          Weir may be unreachable, or may have been upgraded since this page was loaded.
        </Empty>
      </Panel>
    </Page>
  );
}
