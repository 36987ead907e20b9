import { Button, Group, NativeSelect, Stack, TextInput } from "@mantine/core";
import { SearchIcon } from "@primer/octicons-react";
import { useQueryClient } from "@tanstack/react-query";
import { memo, useState } from "react";
import { api } from "../../api/clients";
import { usePoll } from "../../api/usePoll";
import { Panel } from "../../components/Panel";
import { Empty, QueryState } from "../../components/states";
import { formatTime } from "../../format";
import type { ApplicationSummary } from "../../gen/weir/v1/application_pb";
import type { LogLine } from "../../gen/weir/v1/control_pb";
import { useUrlState } from "../../useUrlState";
import classes from "./LogsTab.module.css";

/** The leader keeps up to this many lines of each of four kinds. */
const MAX_LINES_PER_LEVEL = 1000;
const INTERVAL_MS = 1000;

const FILTERS = [
  { value: "all", label: "All lines", matches: () => true },
  { value: "problems", label: "Warnings and errors", matches: (level: string) => ["WARN", "ERROR"].includes(level) },
  { value: "messages", label: "Without printed rows", matches: (level: string) => level !== "OUT" },
  { value: "output", label: "Printed rows", matches: (level: string) => level === "OUT" },
];

type Line = LogLine & { id: number };

interface Log {
  lines: Line[];
  cursor: string;
}

/** Limits each level separately, so that printed rows do not push out the errors. */
function append(lines: Line[], added: LogLine[]): Line[] {
  const firstId = (lines.at(-1)?.id ?? 0) + 1;
  const counts = new Map<string, number>();
  const isRecent = ({ level }: Line) => {
    const count = (counts.get(level) ?? 0) + 1;
    counts.set(level, count);
    return count <= MAX_LINES_PER_LEVEL;
  };
  const all = [...lines, ...added.map((line, index) => ({ ...line, id: firstId + index }))];
  return all.reverse().filter(isRecent).reverse();
}

function useLog({ name, createdMs }: ApplicationSummary, paused: boolean) {
  const queryClient = useQueryClient();
  const key = ["logs", name, String(createdMs)];
  return usePoll<Log>(
    key,
    async (options) => {
      const log = queryClient.getQueryData<Log>(key) ?? { lines: [], cursor: "" };
      const { lines, cursor } = await api.applications.readLogs({ name, cursor: log.cursor }, options);
      return { lines: append(log.lines, lines), cursor };
    },
    { intervalMs: INTERVAL_MS, enabled: !paused },
  );
}

export function LogsTab({ application }: { application: ApplicationSummary }) {
  const [search, setSearch] = useUrlState("search");
  const [show, setShow] = useUrlState("show", "all");
  const [paused, setPaused] = useState(false);
  const query = useLog(application, paused);
  const filter = FILTERS.find(({ value }) => value === show);
  const text = search.toLowerCase();
  const matches = (line: Line) => (filter?.matches(line.level) ?? true) && line.message.toLowerCase().includes(text);
  return (
    <Stack gap="sm">
      <Group gap="xs">
        <TextInput
          type="search"
          aria-label="Search the log"
          placeholder="Search"
          leftSection={<SearchIcon />}
          w={{ base: "100%", sm: 320 }}
          value={search}
          onChange={(event) => setSearch(event.currentTarget.value)}
        />
        <NativeSelect
          aria-label="Show"
          data={FILTERS.map(({ value, label }) => ({ value, label }))}
          value={show}
          onChange={(event) => setShow(event.currentTarget.value)}
        />
        <Button variant={paused ? "filled" : "default"} ml="auto" onClick={() => setPaused(!paused)}>
          {paused ? "Resume" : "Pause"}
        </Button>
      </Group>
      <QueryState query={query}>{({ lines }) => <Lines lines={lines.filter(matches)} />}</QueryState>
    </Stack>
  );
}

function Lines({ lines }: { lines: Line[] }) {
  return (
    <Panel flush>
      {lines.length === 0 ? (
        <Empty title="No matching lines">New lines appear here as they are written.</Empty>
      ) : (
        <div className={`mono ${classes.log}`} role="log" aria-label="Log" aria-live="off" tabIndex={0}>
          <div className={classes.lines}>
            {lines.map(({ id, timeMs, level, origin, message }) => (
              <LogRow key={id} time={Number(timeMs)} {...{ level, origin, message }} />
            ))}
          </div>
        </div>
      )}
    </Panel>
  );
}

const LogRow = memo(function LogRow(line: { time: number; level: string; origin: string; message: string }) {
  return (
    <div className={classes.line} data-level={line.level}>
      <span className={classes.time}>{formatTime(line.time)}</span>
      <span className={classes.level}>{line.level}</span>
      <span className={classes.origin}>{line.origin}</span>
      <span className={`prewrap ${classes.message}`}>{line.message}</span>
    </div>
  );
});
