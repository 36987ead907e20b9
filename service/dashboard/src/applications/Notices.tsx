import { Alert, Anchor, Group, Loader, Text } from "@mantine/core";
import { inDashboardTerms } from "../api/remedies";
import { AlertIcon, InfoIcon } from "@primer/octicons-react";
import { Link } from "react-router";
import { Panel } from "../components/Panel";
import { Prose } from "../components/Prose";
import { Empty } from "../components/states";
import { TONE_COLORS } from "../components/StatusBadge";
import {
  ApplicationOperation_Status as Status,
  type ApplicationOperation,
  type ApplicationSummary,
} from "../gen/weir/v1/application_pb";
import { applicationPath, jobPath } from "../paths";
import { CancelBackfill } from "./backfill/CancelBackfill";
import { isInProgress, operationTitle } from "./operations";
import { healthLabel, healthTone, needsAttention } from "./status";

interface NoticesProps {
  application: ApplicationSummary;
  /** The one in progress, or else the latest. */
  operation: ApplicationOperation | undefined;
  progress: string;
}

/** What the user should know before anything else. */
export function Notices({ application, operation, progress }: NoticesProps) {
  return (
    <>
      {needsAttention(application) && <HealthNotice application={application} />}
      {operation && <OperationNotice name={application.name} operation={operation} progress={progress} />}
      {application.owner && (
        <Alert role="note" color="gray" py="xs" icon={<InfoIcon />}>
          {application.owner} manages this application, and may undo changes that you make here.
        </Alert>
      )}
    </>
  );
}

function HealthNotice({ application }: { application: ApplicationSummary }) {
  const { name, health, jobId } = application;
  return (
    <Alert
      role="note"
      color={TONE_COLORS[healthTone(application)]}
      icon={<AlertIcon />}
      title={healthLabel(application)}
    >
      <Text size="sm" lineClamp={8}>
        <Prose>{health?.cause ?? ""}</Prose>
      </Text>
      {health?.nextStep && (
        <Text size="sm" mt={4}>
          <b>Next step:</b> <Prose>{health.nextStep}</Prose>
        </Text>
      )}
      <Group mt={6}>
        {jobId && (
          <Anchor component={Link} to={jobPath(jobId)} size="sm">
            Inspect the job
          </Anchor>
        )}
        <Anchor component={Link} to={applicationPath(name, "logs")} size="sm">
          Read the logs
        </Anchor>
      </Group>
    </Alert>
  );
}

interface OperationNoticeProps {
  name: string;
  operation: ApplicationOperation;
  progress: string;
}

function OperationNotice({ name, operation, progress }: OperationNoticeProps) {
  const running = isInProgress(operation);
  if (!running && operation.status !== Status.FAILED) return null;
  const outcome = running ? "in progress" : operation.rolledBack ? "failed and was rolled back" : "failed";
  const icon = running ? <Loader size={16} /> : <AlertIcon />;
  return (
    <Alert role="note" color={running ? "blue" : "red"} py="xs" icon={icon}>
      <Text size="sm" lineClamp={3}>
        <Anchor
          component={Link}
          to={`${applicationPath(name, "operations")}?operation=${operation.id}`}
          inherit
          fw={600}
        >
          {operationTitle(operation)} {outcome}.
        </Anchor>{" "}
        <Prose>
          {running
            ? (operation.steps.at(-1)?.description ?? "")
            : inDashboardTerms(operation.error, operation.errorDetail)}
        </Prose>
        {running && progress && ` (${progress})`}
      </Text>
      <CancelBackfill name={name} operation={operation} />
    </Alert>
  );
}

export function NoSuchApplication() {
  return (
    <Panel>
      <Empty title="This application does not exist">It may have been deleted.</Empty>
    </Panel>
  );
}
