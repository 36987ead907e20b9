import { Facts } from "../../components/Facts";
import { formatBytes, formatDuration } from "../../format";
import { Isolation, type ApplicationSpec, type ApplicationVersion } from "../../gen/weir/v1/application_pb";
import { CODE_KINDS, propertyRows, scalingPolicy } from "../spec";

function lines(texts: string[]) {
  return texts.length > 0 && <span className="mono">{texts.join("\n")}</span>;
}

function describeCode({ spec, code }: ApplicationVersion): string {
  const size = code?.file && formatBytes(code.file.sizeBytes);
  return [code && CODE_KINDS[code.kind], spec?.code, size].filter(Boolean).join(" · ");
}

function describeCheckpoints({ checkpoints }: ApplicationSpec): string {
  if (checkpoints?.enabled === false) return "Off";
  return checkpoints?.intervalMs ? `Every ${formatDuration(checkpoints.intervalMs)}` : "Default interval";
}

export function Configuration({ version }: { version: ApplicationVersion }) {
  const { spec } = version;
  if (!spec) return null;
  const { enabled, min, max, maxLagMs } = scalingPolicy(spec);
  return (
    <Facts
      entries={[
        ["Code", describeCode(version)],
        ["Main class", spec.mainClass],
        ["Arguments", lines(spec.arguments)],
        ["Flink version", spec.flinkVersion],
        ["Parallelism", version.parallelism || spec.parallelism || undefined],
        ["Autoscaling", enabled ? `From ${min} to ${max}, for a lag under ${formatDuration(maxLagMs)}` : "Off"],
        ["Checkpoints", describeCheckpoints(spec)],
        ["Snapshot schedule", spec.snapshots?.schedule ? `${spec.snapshots.schedule} (UTC)` : "None"],
        ["Automatic rollback", spec.automaticRollback === false ? "Off" : "On"],
        ["Profile", spec.profile],
        ["Memory per slot", spec.memory],
        ["JVM options", spec.jvmOptions],
        ["Log level", spec.logLevel],
        ["Isolation", spec.isolation === Isolation.DEDICATED && "Dedicated task managers"],
        ["Properties", lines(propertyRows(spec).map(([group, key, value]) => `${group}.${key} = ${value}`))],
        ["Settings", lines(Object.entries(spec.settings).map((setting) => setting.join(" = ")))],
      ]}
    />
  );
}
