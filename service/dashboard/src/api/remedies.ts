// The server words its remedies for the command line. These functions name the dashboard's controls instead.
import type { ErrorDetail } from "../gen/weir/v1/error_pb";

/** The settings that keep the state across a change, with the labels of their checkboxes. */
export const PERMISSIONS = new Map(
  ["Filters", "Expressions", "Sources", "Functions"].map((label) => [
    `execution.state-recovery.allow-changed-${label.toLowerCase()}`,
    label,
  ]),
);
export const PERMISSIONS_LABEL = "Keep the state despite changed";

const DROP_STATE = '"Drop state that does not fit"';

/** By action. */
const REMEDIES: Record<string, string> = {
  "drop-state": `select ${DROP_STATE}`,
  "redeploy-dropping-state": `select ${DROP_STATE}`,
  "skip-state": 'start from "Empty state"',
  "allow-repeated-output": 'select "Allow repeated output" to accept that',
  backfill: 'select "Backfill"',
  "roll-back-with-backfill": 'select "Backfill"',
  "skip-connection-checks": 'review the deployment again, and click "Deploy anyway"',
  "accept-inexact": 'select "Accept an inexact result" under "Backfill"',
  "cancel-backfill": 'click "Cancel backfill" on the application\'s page',
  "choose-state": 'choose other state under "Start from"',
  "choose-version": 'choose one under "Version"',
  "use-savepoint": 'start from "A savepoint"',
  "use-autoscaling": 'select "Autoscaling" instead',
  "list-snapshots": "the Snapshots tab",
  "list-versions": "the Versions tab",
  "list-jobs": "the Jobs page",
  "show-status": "the Overview tab",
};

const COMMANDS: Record<string, string> = {
  "app cancel-backfill": '"Cancel backfill"',
  "app delete": '"Delete"',
  "app deploy": '"Update"',
  "app history": "the Operations tab",
  "app list": "the Applications page",
  "app logs": "the Logs tab",
  "app reset-event-time": '"Reset event time"',
  "app rollback": '"Roll back"',
  "app skip-record": '"Skip a record"',
  "app snapshot": '"Snapshot"',
  "app snapshots": "the Snapshots tab",
  "app start": '"Start"',
  "app status": "the Autoscaling tab",
  "app stop": '"Stop"',
  "job rescale": '"Rescale"',
};

const FLAGS: Record<string, string> = {
  "allow-non-restored-state": DROP_STATE,
  "allow-repeated-output": '"Allow repeated output"',
  backfill: '"Backfill"',
  "discard-uncommitted-output": '"Discard uncommitted output"',
  force: '"Force"',
  "from-savepoint": '"A savepoint"',
  "no-state": '"Empty state"',
  "stored-plan": '"Use the stored plan"',
};

const SHELL_WORD = String.raw`((?:'[^']*'|\\'|[\w./:=-])*(?:'[^']*'|[\w/=-]))`;
const SKIP = new RegExp(
  String.raw`(?:run: )?weir app skip-record \S+ --table ${SHELL_WORD} --split ${SHELL_WORD} --offset ${SHELL_WORD}`,
  "g",
);
const SETTING = /add `([^`:]+): ([^`]+)` under `settings:`, or deploy with `--set [^`]+`/g;
const COMMAND = /(run )?`weir (\w+ [\w-]+)([^`]*)`/g;
const FLAG = /(pass )?(?:`--([a-z-]+)(?: ([^`]+))?`|'--([a-z-]+)'|(?<=\b(?:pass|with|without|out) )--([a-z-]+))/g;

function describeFlag(name: string, value: string | undefined): string | undefined {
  const label = FLAGS[name];
  return label && (value ? `${label} at ${value}` : label);
}

/** Rewords the commands and flags for which the dashboard has a control. Others stay as they are. */
export function withControls(text: string): string {
  return text
    .replace(SKIP, 'use "Skip a record"')
    .replace(SETTING, (_, key: string, value: string) => {
      const label = PERMISSIONS.get(key);
      return label
        ? `select "${label}" under "${PERMISSIONS_LABEL}"`
        : `use "Update" to add the setting \`${key}\` with the value \`${value}\``;
    })
    .replace(COMMAND, (command, run: string | undefined, name: string, rest: string) => {
      const control = COMMANDS[name];
      // A script with local files can be deployed only by the CLI.
      if (!control || rest.includes("SCRIPT")) return command;
      const flags = [...rest.matchAll(/--([a-z-]+)(?: (?!--)(\S+))?/g)];
      const choices = flags.flatMap(([, flag = "", value]) => describeFlag(flag, value) ?? []);
      return `${run ? "use " : ""}${control}${choices.length > 0 ? ` with ${choices.join(" and ")}` : ""}`;
    })
    .replace(FLAG, (flag, ...[pass, quoted, value, single, bare]: (string | undefined)[]) => {
      const control = describeFlag(quoted ?? single ?? bare ?? "", value);
      return control ? `${pass ? "select " : ""}${control}` : flag;
    });
}

/** Like `withControls`, for an error that marks its remedies. */
export function inDashboardTerms(message: string, detail: ErrorDetail | undefined): string {
  const reworded = (detail?.remedies ?? []).reduce((text, remedy) => {
    const wording = REMEDIES[remedy.action];
    return wording && remedy.text ? text.replaceAll(remedy.text, wording) : text;
  }, message);
  return withControls(reworded);
}

export interface RecordPosition {
  table: string;
  split: string;
  offset: string;
}

/** The record that an error offers to skip. */
export function recordToSkip(error: string): RecordPosition | undefined {
  // Only the operator's name follows the command, so the text of a record that an error quotes cannot pose as it.
  const words = new RegExp(String.raw`${SKIP.source}(?: \[operator [^\]]*\])?$`).exec(error)?.slice(1);
  const [table, split, offset] = words?.map((word) => word.replace(/'([^']*)'|\\(')/g, "$1$2")) ?? [];
  return table && split && offset ? { table, split, offset } : undefined;
}
