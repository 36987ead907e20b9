import { toJson, type JsonValue } from "@bufbuild/protobuf";
import { NativeSelect, Stack, Table, Text } from "@mantine/core";
import { lazy, Suspense } from "react";
import { HeaderRow } from "../../components/HeaderRow";
import { Panel } from "../../components/Panel";
import { Loading, QueryState } from "../../components/states";
import {
  ApplicationSpecSchema,
  type ApplicationSummary,
  type ApplicationVersion,
} from "../../gen/weir/v1/application_pb";
import { Program_Kind } from "../../gen/weir/v1/hosted_pb";
import { useUrlState } from "../../useUrlState";
import { useCode } from "../queries";
import { propertyRows } from "../spec";

const SqlDiff = lazy(async () => ({ default: (await import("../../sql/SqlDiff")).SqlDiff }));

interface VersionChangesProps {
  application: ApplicationSummary;
  version: ApplicationVersion;
  /** Oldest first. */
  versions: ApplicationVersion[];
}

/** Compares a version with another: at first with the current one, and the current one with its predecessor. */
export function VersionChanges({ application, version, versions }: VersionChangesProps) {
  const [chosen, choose] = useUrlState("compare");
  const others = versions.filter((other) => other !== version);
  const other =
    others.find(({ number }) => String(number) === chosen) ??
    others.find(({ number }) => number === application.version) ??
    others.findLast(({ number }) => number < version.number) ??
    others[0];
  if (!other) return null;
  const [before, after] = other.number < version.number ? [other, version] : [version, other];
  const picker = (
    <NativeSelect
      size="xs"
      aria-label="Version to compare with"
      data={others
        .toReversed()
        .map(({ number }) => ({ value: String(number), label: `Compare with version ${number}` }))}
      value={String(other.number)}
      onChange={(event) => choose(event.currentTarget.value)}
    />
  );
  return (
    <Panel title="Changes" description={`From version ${before.number} to version ${after.number}`} actions={picker}>
      <Stack>
        <CodeChanges key={`${before.number}/${after.number}`} name={application.name} before={before} after={after} />
        <SettingChanges before={before} after={after} />
      </Stack>
    </Panel>
  );
}

interface Pair {
  before: ApplicationVersion;
  after: ApplicationVersion;
}

function CodeChanges({ name, before, after }: Pair & { name: string }) {
  const older = useCode(name, before);
  const newer = useCode(name, after);
  if (before.codeSha256 === after.codeSha256) return <Text size="sm">The code is the same.</Text>;
  return (
    <QueryState query={older}>
      {(old) => (
        <QueryState query={newer}>
          {({ kind, sql, masked }) => {
            if (kind !== Program_Kind.SQL || old.kind !== Program_Kind.SQL) {
              return <Text size="sm">The code differs. Only SQL can be compared line by line.</Text>;
            }
            if (masked && sql === old.sql) return <Text size="sm">The SQL differs in secrets, which are masked.</Text>;
            return (
              <Suspense fallback={<Loading />}>
                <SqlDiff before={old.sql} after={sql} label="Changes of the SQL" />
              </Suspense>
            );
          }}
        </QueryState>
      )}
    </QueryState>
  );
}

function SettingChanges({ before, after }: Pair) {
  const sides = [settingsOf(before), settingsOf(after)] as const;
  const keys = [...new Set(sides.flatMap((side) => [...side.keys()]))];
  const changed = keys.filter((key) => sides[0].get(key) !== sides[1].get(key)).sort();
  if (changed.length === 0) return <Text size="sm">The settings are the same.</Text>;
  return (
    <Table aria-label="Changed settings" layout="fixed" horizontalSpacing="xs">
      <HeaderRow headings={["Setting", `Version ${before.number}`, `Version ${after.number}`]} />
      <Table.Tbody className="mono prewrap">
        {changed.map((key) => (
          <Table.Tr key={key}>
            <Table.Td>{key}</Table.Td>
            {sides.map((side, index) => (
              <Table.Td key={index}>
                {side.get(key) ?? (
                  <Text span inherit c="dimmed" fs="italic">
                    not set
                  </Text>
                )}
              </Table.Td>
            ))}
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}

/** Every field of the spec by its path, so that a new field is compared too, and the checksums of a script's functions. */
function settingsOf({ spec, code }: ApplicationVersion): Map<string, string> {
  const fields = spec ? toJson(ApplicationSpecSchema, { ...spec, properties: {} }, { useProtoFieldName: true }) : {};
  const checksums: [string, string | undefined][] = [
    ["Python functions", code?.pythonSha256],
    ["Java functions", code?.javaSha256],
    ...(code?.jars ?? []).map(({ name, sha256 }): [string, string] => [name, sha256]),
  ];
  return new Map([
    ...flatten(fields, []),
    ...propertyRows(spec).map(([group, key, value = ""]): Setting => [`properties.${group}.${key}`, value]),
    ...checksums.flatMap(([name, sha256]): Setting[] => (sha256 ? [[`SHA-256 of ${name}`, sha256]] : [])),
  ]);
}

type Setting = [path: string, value: string];

function flatten(value: JsonValue, path: string[]): Setting[] {
  if (value === null || typeof value !== "object" || Array.isArray(value)) {
    return [[path.join("."), typeof value === "string" ? value : JSON.stringify(value)]];
  }
  return Object.entries(value).flatMap(([key, inner]) => flatten(inner, [...path, key]));
}
