import { Anchor, Table, Text } from "@mantine/core";
import { Link } from "react-router";
import { HeaderRow } from "../components/HeaderRow";
import { StatusBadge } from "../components/StatusBadge";
import { usePaged } from "../components/usePaged";
import { ABSENT, formatCount } from "../format";
import type { GetClusterResponse, JobManagerInfo, TaskManagerInfo } from "../gen/weir/v1/api_pb";
import type { ProcessMemory } from "../gen/weir/v1/control_pb";
import { applicationPath } from "../paths";
import { JobLinks, useJobNames } from "./JobLinks";
import { Pool, POOLS, Resident, Usage } from "./memory";

const PAGE_SIZE = 50;

type MemoryById = Record<string, ProcessMemory>;

function raftRole({ address, voter }: JobManagerInfo, leader: string): string {
  if (address === leader) return "Leader";
  return voter ? "Follower" : "Catching up";
}

export function JobManagerTable({ cluster, memory }: { cluster: GetClusterResponse; memory: MemoryById }) {
  return (
    <Table aria-label="Job managers" miw={640}>
      <HeaderRow headings={["Address", "Status", "Role", "ID", "Memory", "Version"]} />
      <Table.Tbody>
        {cluster.jobManagerInfos.map((info) => (
          <Table.Tr key={info.id}>
            <Table.Td fw={500}>{info.address}</Table.Td>
            <Table.Td>
              <StatusBadge tone={info.active ? "good" : "bad"}>{info.active ? "Active" : "Unreachable"}</StatusBadge>
            </Table.Td>
            <Table.Td>{raftRole(info, cluster.leader)}</Table.Td>
            <Table.Td>{String(info.id)}</Table.Td>
            <Table.Td>
              <Resident memory={memory[String(info.id)]} />
            </Table.Td>
            <Table.Td>{info.version || ABSENT}</Table.Td>
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}

export function TaskManagerTable({ taskManagers, memory }: { taskManagers: TaskManagerInfo[]; memory: MemoryById }) {
  const jobNames = useJobNames();
  const sorted = taskManagers.toSorted((a, b) => a.address.localeCompare(b.address));
  const { page, pager } = usePaged(sorted, PAGE_SIZE);
  return (
    <>
      <Table aria-label="Task managers" miw={1100}>
        <HeaderRow
          headings={["Address", "Status", "Slots", "Jobs", "Memory", ...POOLS.map(({ label }) => label), "Version"]}
        />
        <Table.Tbody>
          {page.map((info) => (
            <TaskManagerRow
              key={info.taskManagerId}
              info={info}
              memory={memory[info.taskManagerId]}
              jobNames={jobNames}
            />
          ))}
        </Table.Tbody>
      </Table>
      {pager}
    </>
  );
}

interface TaskManagerRowProps {
  info: TaskManagerInfo;
  memory: ProcessMemory | undefined;
  jobNames: Map<string, string>;
}

function TaskManagerRow({ info, memory, jobNames }: TaskManagerRowProps) {
  const { address, instance, pool, draining, slots, freeSlots, version } = info;
  return (
    <Table.Tr>
      <Table.Td>
        <Text size="sm" fw={500} title={info.taskManagerId}>
          {address}
        </Text>
        <Text size="xs" c="dimmed">
          {instance || "Started manually"}
          {pool && (
            <>
              , dedicated to{" "}
              <Anchor component={Link} to={applicationPath(pool)} inherit>
                {pool}
              </Anchor>
            </>
          )}
        </Text>
      </Table.Td>
      <Table.Td>
        <StatusBadge tone={draining ? "warning" : "good"}>{draining ? "Draining" : "Active"}</StatusBadge>
      </Table.Td>
      <Table.Td miw={110}>
        <Usage label="Slots in use" used={slots - freeSlots} limit={slots} format={formatCount} />
      </Table.Td>
      <Table.Td>{info.jobs.length ? <JobLinks jobs={info.jobs} names={jobNames} /> : ABSENT}</Table.Td>
      <Table.Td>
        <Resident memory={memory} />
      </Table.Td>
      {POOLS.map((it) => (
        <Table.Td key={it.name}>
          <Pool memory={memory} {...it} />
        </Table.Td>
      ))}
      <Table.Td>{version || ABSENT}</Table.Td>
    </Table.Tr>
  );
}
