import { Badge, Group, Stack, Table, Text } from "@mantine/core";
import { Prose } from "../components/Prose";
import { Empty, Loading } from "../components/states";
import { PositionLink, type JumpTo } from "./PositionLink";
import type { Problem } from "./problems";
import type { Check } from "./useCheck";
import classes from "./Workspace.module.css";

export function ProblemList({ problems, onJump }: { problems: Problem[]; onJump: JumpTo }) {
  if (problems.length === 0) return <Empty title="No problems">The script is checked as you type.</Empty>;
  return (
    <Table aria-label="Problems" horizontalSpacing="sm">
      <Table.Tbody>
        {problems.map(({ severity, position, message, hint }, index) => (
          <Table.Tr key={index} style={{ verticalAlign: "baseline" }}>
            <Table.Td w={90}>
              {severity === "error" ? <Badge color="red">Error</Badge> : <Badge color="orange">Warning</Badge>}
            </Table.Td>
            <Table.Td w={160}>
              <PositionLink position={position} onJump={onJump} />
            </Table.Td>
            <Table.Td className="prewrap">
              {message}
              {hint && (
                <Text size="sm" c="dimmed">
                  <Prose>{hint}</Prose>
                </Text>
              )}
            </Table.Td>
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}

export function PlanView({ check, onJump }: { check: Check | undefined; onJump: JumpTo }) {
  if (!check?.explained) return <Loading />;
  const planned = check.statements.filter(({ plan }) => plan);
  if (planned.length === 0) {
    const invalid = check.statements.some(({ error }) => error);
    return (
      <Empty title="No plan">
        {invalid ? "Fix the errors under Problems first." : "Write a query or an INSERT to see its plan."}
      </Empty>
    );
  }
  return (
    <Stack gap={0}>
      {planned.map(({ statement, plan }, index) => (
        <div key={index}>
          <Group className={classes.bar} gap="sm" wrap="nowrap">
            {statement?.start && <PositionLink position={statement.start} onJump={onJump} lineOnly />}
            <Text ff="monospace" size="xs" c="dimmed" truncate>
              {statement?.text.slice(0, 200)}
            </Text>
          </Group>
          <pre className={classes.document} tabIndex={0}>
            {plan}
          </pre>
        </div>
      ))}
    </Stack>
  );
}
