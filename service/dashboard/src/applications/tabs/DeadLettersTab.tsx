import { Alert, Button, Code, Stack, Table, Text } from "@mantine/core";
import { AlertIcon } from "@primer/octicons-react";
import { api } from "../../api/clients";
import { usePoll } from "../../api/usePoll";
import { useDenial } from "../../auth/session";
import { HeaderRow, numeric } from "../../components/HeaderRow";
import { Panel } from "../../components/Panel";
import { Empty, ErrorAlert, QueryState } from "../../components/states";
import { ABSENT, capitalize, formatCount, formatTime, plural } from "../../format";
import type { DeadLetterCount, ReadDeadLettersResponse, StoredDeadLetter } from "../../gen/weir/v1/dead_letters_pb";

/** The service may have to start a task manager. */
const TIMEOUT_MS = 600_000;
const PARTIAL = "The read has ended at its time limit, so the counts are too low and later letters may be missing.";

export function DeadLettersTab({ name }: { name: string }) {
  const denial = useDenial("application");
  const query = usePoll(
    ["dead letters", name],
    (options) => api.inspect.readDeadLetters({ application: name }, { ...options, timeoutMs: TIMEOUT_MS }),
    { intervalMs: false, enabled: !denial },
  );
  if (denial) return <Empty title="You cannot read dead letters">{denial}</Empty>;
  return (
    <QueryState query={query}>
      {(letters) => (
        <Stack>
          {query.error && <ErrorAlert title="Cannot read the table again" error={query.error} />}
          <Letters letters={letters} reading={query.isFetching} onRefresh={() => void query.refetch()} />
        </Stack>
      )}
    </QueryState>
  );
}

interface LettersProps {
  letters: ReadDeadLettersResponse;
  reading: boolean;
  onRefresh: () => void;
}

function Letters({ letters, reading, onRefresh }: LettersProps) {
  const { table, connector, unreadable, total, partial, counts, latest, warnings } = letters;
  if (!table) {
    return (
      <Empty title="No dead-letter table">
        To keep the records that a SQL job cannot process, set <Code>table.exec.dead-letter-table</Code>.
      </Empty>
    );
  }
  if (unreadable) {
    return <Empty title={`Weir cannot read the table '${table}'`}>{capitalize(unreadable)}</Empty>;
  }
  const refresh = (
    <Button size="xs" variant="default" loading={reading} onClick={onRefresh}>
      Refresh
    </Button>
  );
  const description = `Table '${table}' (${connector}) has ${partial ? "at least " : ""}${plural(total, "dead letter")}.`;
  return (
    <>
      {(partial ? [PARTIAL, ...warnings] : warnings).map((warning) => (
        <Alert key={warning} color="yellow" icon={<AlertIcon />}>
          {capitalize(warning)}
        </Alert>
      ))}
      <Panel title="Reasons" description={description} actions={refresh} flush>
        {counts.length > 0 ? (
          <Counts counts={counts} />
        ) : (
          <Empty title="No dead letters">In an exactly-once table, they appear with the next checkpoint.</Empty>
        )}
      </Panel>
      {latest.length > 0 && (
        <Panel title="Latest letters">
          <Stack>
            {latest.map((letter, index) => (
              <Letter key={index} letter={letter} />
            ))}
          </Stack>
        </Panel>
      )}
    </>
  );
}

function Counts({ counts }: { counts: DeadLetterCount[] }) {
  return (
    <Table>
      <HeaderRow headings={["Reason", "Source", ...numeric("Count")]} />
      <Table.Tbody>
        {counts.map(({ reason, source, count }, index) => (
          <Table.Tr key={index}>
            <Table.Td className="prewrap">{reason || ABSENT}</Table.Td>
            <Table.Td>{source || ABSENT}</Table.Td>
            <Table.Td className="numeric">{formatCount(count)}</Table.Td>
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}

function Letter({ letter }: { letter: StoredDeadLetter }) {
  const { reason, record, source, position, writtenMs, truncated } = letter;
  const facts = [writtenMs !== undefined && formatTime(writtenMs), source, position, truncated && "Truncated"];
  return (
    <Stack gap={4}>
      <Text size="sm" fw={500} className="prewrap">
        {reason}
      </Text>
      {record !== undefined && (
        <Code className="prewrap" mah={160} style={{ overflowY: "auto" }} tabIndex={0}>
          {record}
        </Code>
      )}
      <Text size="xs" c="dimmed" className="prewrap">
        {facts.filter(Boolean).join(" · ")}
      </Text>
    </Stack>
  );
}
