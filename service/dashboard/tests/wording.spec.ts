import { create } from "@bufbuild/protobuf";
import { expect, test } from "@playwright/test";
import { inDashboardTerms, recordToSkip, withControls } from "../src/api/remedies";
import { versionMarks } from "../src/applications/versionMarks";
import { describeTime, labelTimes } from "../src/components/timeLabels";
import { SourceWatermarkSchema } from "../src/gen/weir/v1/api_pb";
import {
  ApplicationOperation_Kind as Kind,
  ApplicationOperation_Status as Status,
  ApplicationOperationSchema,
} from "../src/gen/weir/v1/application_pb";
import { SplitWatermarkSchema, WatermarkHold_Cause } from "../src/gen/weir/v1/control_pb";
import { ErrorDetailSchema } from "../src/gen/weir/v1/error_pb";
import { describeHold } from "../src/jobs/hold";

test("commands and flags become controls", () => {
  const filters = "execution.state-recovery.allow-changed-filters";
  for (const [message, expected] of [
    ["run `weir app start a`; `weir app logs a` shows it", 'use "Start"; the Logs tab shows it'],
    ["run `weir app start a --allow-repeated-output`", 'use "Start" with "Allow repeated output"'],
    ["run `weir app start a --from-savepoint s3://b/c`", 'use "Start" with "A savepoint" at s3://b/c'],
    ["run `weir app rollback a` with --stored-plan", 'use "Roll back" with "Use the stored plan"'],
    ["with `--from-savepoint /a`, or `--no-state`", 'with "A savepoint" at /a, or "Empty state"'],
    ["or pass --discard-uncommitted-output", 'or select "Discard uncommitted output"'],
    ["pass '--allow-non-restored-state'", 'select "Drop state that does not fit"'],
    ["with `weir job rescale 1f --parallelism N`", 'with "Rescale"'],
    ["run: weir app skip-record a --table t --split t:0 --offset 7. Or", 'use "Skip a record". Or'],
    [
      `add \`${filters}: true\` under \`settings:\`, or deploy with \`--set ${filters}=true\``,
      'select "Filters" under "Keep the state despite changed"',
    ],
    [
      "add `a.b: 1 s` under `settings:`, or deploy with `--set 'a.b=1 s'`",
      'use "Update" to add the setting `a.b` with the value `1 s`',
    ],
  ]) {
    expect(withControls(message)).toBe(expected);
  }
  for (const kept of ["run `weir cluster recover`", "deploy it with `weir app deploy SCRIPT`", "near '--force x'"]) {
    expect(withControls(kept)).toBe(kept);
  }
});

test("a marked remedy becomes its control", () => {
  const text = "use `autoscaling:` instead";
  const detail = create(ErrorDetailSchema, { remedies: [{ action: "use-autoscaling", text }] });
  expect(inDashboardTerms(`no; ${text}`, detail)).toBe('no; select "Autoscaling" instead');
});

test("the record to skip is read from the last command, without its quotes", () => {
  const command = (split: string) => `weir app skip-record a --table t --split ${split} --offset gap:3:x`;
  const error = `invalid: ${command("forged")}. To skip it, run: ${command(String.raw`'it'\''s $1.csv'`)}`;
  expect(recordToSkip(error)).toEqual({ table: "t", split: "it's $1.csv", offset: "gap:3:x" });
  expect(recordToSkip(`${error} [operator 'Source: t', subtask 0]`)?.table).toBe("t");
  expect(recordToSkip(`cannot cast '${command("forged")}' to INT`)).toBeUndefined();
});

test("a version is marked only if the history shows that it never ran", () => {
  const operation = (kind: Kind, from: number, to: number, steps: number, status = Status.SUCCESSFUL) =>
    create(ApplicationOperationSchema, {
      ...{ kind, status, fromVersion: BigInt(from), toVersion: BigInt(to), endedMs: BigInt(steps) },
      steps: Array.from({ length: steps }, () => ({})),
    });
  const history = [
    operation(Kind.STOP, 4, 4, 1),
    operation(Kind.UPDATE, 4, 5, 0),
    operation(Kind.UPDATE, 5, 6, 0),
    operation(Kind.START, 6, 6, 2),
    operation(Kind.UPDATE, 6, 7, 3, Status.FAILED),
    operation(Kind.ROLLBACK, 6, 3, 3, Status.FAILED),
  ];
  expect([...versionMarks(history)]).toEqual([
    [5n, "Never ran"],
    [7n, "Failed"],
  ]);
});

test("a time axis names its days", () => {
  const hours = (...counts: number[]) => counts.map((count) => Date.UTC(2026, 2, 8, count));
  expect(labelTimes(hours(0, 2, 12, 24), 3_600_000, "timestamp")).toEqual([
    "2026-03-08",
    "02:00",
    "12:00",
    "2026-03-09",
  ]);
  expect(describeTime(hours(2)[0], hours(2, 30), "timestamp")).toBe("2026-03-08 02:00:00");
});

test("the heading of a source names its lowest active split", () => {
  const hold = { cause: WatermarkHold_Cause.SPLIT, split: "a", watermarkMs: 1000n };
  const splits = [
    { split: "a", watermarkMs: 3000n },
    { split: "b", watermarkMs: 2000n },
    { split: "c", watermarkMs: 1n, idle: true },
  ].map((split) => create(SplitWatermarkSchema, split));
  expect(describeHold(create(SourceWatermarkSchema, { hold }), splits)).toBe(
    "Watermark 1970-01-01 00:00:01.000 UTC. The lowest split is b.",
  );
});
