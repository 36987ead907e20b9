import { Alert, Badge, NativeSelect, Tabs, Text } from "@mantine/core";
import { AlertIcon, InfoIcon } from "@primer/octicons-react";
import { useState, useSyncExternalStore, type ReactNode } from "react";
import { Prose } from "../components/Prose";
import { Empty, ErrorAlert, Loading } from "../components/states";
import { capitalize } from "../format";
import { PlanView, ProblemList } from "./CheckViews";
import { PositionLink, type JumpTo } from "./PositionLink";
import type { Problem } from "./problems";
import { ResultView } from "./results/ResultView";
import type { Runner } from "./run/Runner";
import type { Failure, RunState } from "./run/state";
import { StatementLog } from "./run/StatementLog";
import type { Check } from "./useCheck";
import classes from "./Workspace.module.css";

/** One of the outputs of a statement. */
interface Choice {
  index: number;
  output: number;
}

interface OutputPaneProps {
  runner: Runner;
  check: Check | undefined;
  checkError: Error | null;
  problems: Problem[];
  tests: ReactNode;
  /** Null follows the run: its result if it has one, and otherwise its statements. */
  tab: string | null;
  onTab: (tab: string | null) => void;
  onJump: JumpTo;
}

export function OutputPane({ runner, check, checkError, problems, tests, tab, onTab, onJump }: OutputPaneProps) {
  const state = useSyncExternalStore(runner.subscribe, runner.getState);
  const [picked, setPicked] = useState<Choice & { run: number }>();
  const { statements } = state;
  const latest = statements.findLastIndex((run) => run.outputs);
  const shown = picked?.run === state.id && statements[picked.index]?.outputs ? picked : { index: latest, output: 0 };
  const failedLater = statements.slice(latest + 1).some((run) => run.failure);
  const active = tab ?? (statements.length > 0 && (latest < 0 || failedLater) ? "statements" : "result");
  const pick = (index: number, output: number) => {
    setPicked({ run: state.id, index, output });
    onTab("result");
  };
  const errors = problems.filter(({ severity }) => severity === "error").length;
  const warned = statements.some((run) => run.operation?.warnings.length);
  const unchecked = checkError && <ErrorAlert title="Cannot check the script" error={checkError} />;
  return (
    <Tabs value={active} onChange={onTab} keepMounted={false} className={classes.column}>
      <Tabs.List aria-label="Output" className={classes.oneRow}>
        <Tabs.Tab value="result">Result</Tabs.Tab>
        <Tabs.Tab value="statements" rightSection={count(statements.length, warned ? "orange" : "gray")}>
          Statements
        </Tabs.Tab>
        <Tabs.Tab value="plan">Plan</Tabs.Tab>
        <Tabs.Tab
          value="problems"
          rightSection={
            checkError ? <AlertIcon aria-label="Not checked" /> : count(problems.length, errors ? "red" : "orange")
          }
        >
          Problems
        </Tabs.Tab>
        <Tabs.Tab value="tests">Tests</Tabs.Tab>
      </Tabs.List>
      {(active === "result" || active === "statements") && <RunAlerts state={state} onJump={onJump} />}
      <Tabs.Panel value="result" className={classes.fill}>
        <ResultTab state={state} shown={shown} onPick={pick} onPause={runner.setPaused} />
      </Tabs.Panel>
      <Tabs.Panel value="statements" className={classes.scroll}>
        {statements.length > 0 ? (
          <StatementLog statements={statements} onJump={onJump} onShowResult={pick} />
        ) : (
          <NothingRun />
        )}
      </Tabs.Panel>
      <Tabs.Panel value="plan" className={classes.scroll}>
        {unchecked ?? <PlanView check={check} onJump={onJump} />}
      </Tabs.Panel>
      <Tabs.Panel value="problems" className={classes.scroll}>
        {unchecked ?? <ProblemList problems={problems} onJump={onJump} />}
      </Tabs.Panel>
      <Tabs.Panel value="tests" className={classes.fill}>
        {tests}
      </Tabs.Panel>
    </Tabs>
  );
}

function count(value: number, color: string) {
  return value === 0 ? undefined : (
    <Badge size="sm" color={color} px={6}>
      {value}
    </Badge>
  );
}

function NothingRun() {
  return (
    <Empty title="Nothing has run yet">Press Run or Ctrl+Enter. To run a part of the script, select it first.</Empty>
  );
}

function RunAlerts({ state, onJump }: { state: RunState; onJump: JumpTo }) {
  const failure = state.failure ?? state.statements.find((run) => run.failure)?.failure;
  return (
    <div className={classes.alerts}>
      {failure && <FailureAlert failure={failure} onJump={onJump} />}
      {state.notice && (
        <Alert role="status" color="blue" radius={0} py="xs" icon={<InfoIcon />}>
          {state.notice}
        </Alert>
      )}
    </div>
  );
}

function FailureAlert({ failure: { message, hint, position }, onJump }: { failure: Failure; onJump: JumpTo }) {
  return (
    <Alert color="red" radius={0} py="xs" icon={<AlertIcon />}>
      <Text size="sm" className="prewrap">
        {capitalize(message)}
      </Text>
      {hint && (
        <Text size="sm">
          <Prose>{hint}</Prose>
        </Text>
      )}
      {position && <PositionLink position={position} onJump={onJump} />}
    </Alert>
  );
}

interface ResultTabProps {
  state: RunState;
  shown: Choice;
  onPick: (index: number, output: number) => void;
  onPause: (paused: boolean) => void;
}

function ResultTab({ state: { id, statements, running, paused }, shown, onPick, onPause }: ResultTabProps) {
  const run = statements[shown.index];
  const output = run?.outputs?.[shown.output];
  if (!run || !output) {
    if (running) return <Loading />;
    return statements.length > 0 ? <Empty title="No statement has returned rows" /> : <NothingRun />;
  }
  const choices = statements.flatMap(({ outputs = [], text }, index) =>
    outputs.map(({ sink }, at) => ({
      value: `${index}/${at}`,
      label: `${index + 1}: ${sink ? `INSERT INTO ${sink}` : text.replace(/\s+/g, " ").slice(0, 40)}`,
    })),
  );
  const value = `${shown.index}/${shown.output}`;
  const pick = (chosen: string) => {
    const [index = 0, at = 0] = chosen.split("/").map(Number);
    onPick(index, at);
  };
  const picker = choices.length > 1 && (
    <NativeSelect
      size="xs"
      aria-label="Statement"
      data={choices}
      value={value}
      onChange={(event) => pick(event.currentTarget.value)}
    />
  );
  return <ResultView key={`${id}/${value}`} run={run} {...output} paused={paused} onPause={onPause} picker={picker} />;
}
