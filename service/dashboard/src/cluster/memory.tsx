import { Group, Progress, Text } from "@mantine/core";
import { ABSENT, formatBytes } from "../format";
import type { ProcessMemory } from "../gen/weir/v1/control_pb";

const WARNING_SHARE = 0.9;

export const POOLS = [
  { name: "rocksdb", label: "RocksDB" },
  { name: "working_sets", label: "Cached state" },
  { name: "writes", label: "Pending writes" },
  { name: "exchange", label: "Network buffers" },
];

/** Including the workers, which count toward the container's limit. */
export function residentBytes(memory: ProcessMemory): number {
  return Number(memory.residentBytes + memory.workerResidentBytes);
}

interface UsageProps {
  label: string;
  used: number;
  /** 0 if there is none. */
  limit: number;
  format: (value: number) => string;
  /** Reaching the limit is a danger, rather than normal use of a budget. */
  hardLimit?: boolean;
}

export function Usage({ label, used, limit, format, hardLimit }: UsageProps) {
  if (!limit) return <span className="nowrap">{format(used)}</span>;
  const share = Math.min(used / limit, 1);
  return (
    <div>
      <Group gap={4} wrap="nowrap" className="nowrap" align="baseline">
        {format(used)}{" "}
        <Text span size="xs" c="dimmed">
          of {format(limit)}
        </Text>
      </Group>
      <Progress
        aria-label={label}
        size={4}
        maw={160}
        value={share * 100}
        color={hardLimit && share >= WARNING_SHARE ? "red" : undefined}
      />
    </div>
  );
}

export function Resident({ memory }: { memory: ProcessMemory | undefined }) {
  if (!memory?.residentBytes) return ABSENT;
  const workers = memory.workerResidentBytes;
  return (
    <>
      <Usage
        label="Memory"
        used={residentBytes(memory)}
        limit={Number(memory.limitBytes)}
        format={formatBytes}
        hardLimit
      />
      {workers > 0 && (
        <Text size="xs" c="dimmed" className="nowrap">
          {formatBytes(workers)} in child processes
        </Text>
      )}
    </>
  );
}

export function Pool({ memory, name, label }: { memory: ProcessMemory | undefined; name: string; label: string }) {
  const pool = memory?.pools.find((it) => it.name === name);
  if (!pool) return ABSENT;
  return <Usage label={label} used={Number(pool.usedBytes)} limit={Number(pool.limitBytes)} format={formatBytes} />;
}
