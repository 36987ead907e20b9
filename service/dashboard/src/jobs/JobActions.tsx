import { Button, Code, CopyButton, Group, NativeSelect, NumberInput, Stack, Text, TextInput } from "@mantine/core";
import { useState } from "react";
import { api } from "../api/clients";
import { MAX_PARALLELISM } from "../applications/spec";
import { ActionButton } from "../components/ActionButton";
import { ConfirmDialog, Dialog } from "../components/ConfirmDialog";
import { notifySuccess } from "../components/notify";
import {
  JobOperation_Kind,
  JobState,
  type GetJobResponse,
  type JobSummary,
  type VertexInfo,
} from "../gen/weir/v1/api_pb";
import { hasEnded, vertexLabel } from "./model";
import { takeSavepoint } from "./savepoint";

interface Outcome {
  title: string;
  path: string;
}

interface DialogProps {
  summary: JobSummary;
  onOutcome: (outcome: Outcome) => void;
  onClose: () => void;
}

/** The controls of a plain job. An application's job is controlled through the application. */
export function JobActions({ job, summary }: { job: GetJobResponse; summary: JobSummary }) {
  const [open, setOpen] = useState<"savepoint" | "stop" | "rescale" | "cancel" | Outcome>();
  const dialog = { summary, onOutcome: setOpen, onClose: () => setOpen(undefined) };
  const unavailable = summary.state === JobState.RUNNING ? undefined : "The job is not running.";
  return (
    <>
      {!hasEnded(summary) && (
        <>
          <ActionButton scope="cluster" unavailable={unavailable} onClick={() => setOpen("savepoint")}>
            Savepoint
          </ActionButton>
          <ActionButton scope="cluster" unavailable={unavailable} onClick={() => setOpen("rescale")}>
            Rescale
          </ActionButton>
          <ActionButton scope="cluster" unavailable={unavailable} onClick={() => setOpen("stop")}>
            Stop
          </ActionButton>
          <ActionButton scope="cluster" color="red" variant="light" onClick={() => setOpen("cancel")}>
            Cancel job
          </ActionButton>
        </>
      )}
      {(open === "savepoint" || open === "stop") && <SavepointDialog stop={open === "stop"} {...dialog} />}
      {open === "rescale" && <RescaleDialog vertices={job.vertices} {...dialog} />}
      {open === "cancel" && <CancelDialog {...dialog} />}
      {typeof open === "object" && <OutcomeDialog outcome={open} onClose={dialog.onClose} />}
    </>
  );
}

function SavepointDialog({ stop, summary, onOutcome, onClose }: DialogProps & { stop: boolean }) {
  const [directory, setDirectory] = useState("");
  const kind = stop ? JobOperation_Kind.STOP : JobOperation_Kind.SAVEPOINT;
  return (
    <ConfirmDialog
      title={stop ? "Stop the job with a savepoint" : "Take a savepoint"}
      confirmLabel={stop ? "Stop job" : "Take savepoint"}
      danger={stop}
      onConfirm={(triggerId) =>
        takeSavepoint({ jobId: summary.jobId, kind, triggerId, savepointDirectory: directory.trim() })
      }
      onDone={(path) => onOutcome({ title: stop ? "The job has stopped" : "The savepoint is complete", path })}
      onClose={onClose}
    >
      <Text size="sm">
        <b>{summary.name}</b>{" "}
        {stop
          ? "writes its state to a savepoint, commits its output and ends."
          : "writes its state to a savepoint and keeps running."}
      </Text>
      <TextInput
        data-autofocus
        label="Directory"
        description="An s3:// URL, or a path that all task managers share."
        placeholder="The job's savepoint directory"
        value={directory}
        onChange={(event) => setDirectory(event.currentTarget.value)}
      />
    </ConfirmDialog>
  );
}

function RescaleDialog({ vertices, summary, onClose }: DialogProps & { vertices: VertexInfo[] }) {
  const [parallelism, setParallelism] = useState<string | number>(summary.parallelism);
  const [target, setTarget] = useState("");
  const scalable = vertices.filter((vertex) => !vertex.fixedParallelism);
  const vertex = scalable.find(({ id }) => String(id) === target);
  const operators = vertex ? [vertex.operators[0]?.uid || vertex.name] : [];
  const targets = scalable.map((it) => ({
    value: String(it.id),
    label: `${vertexLabel(it.name)} (now ${it.parallelism})`,
  }));
  return (
    <ConfirmDialog
      title="Rescale the job"
      confirmLabel="Rescale"
      disabled={!(Number(parallelism) >= 1)}
      onConfirm={() => api.jobs.rescaleJob({ jobId: summary.jobId, parallelism: Number(parallelism), operators })}
      onDone={({ restartedBecause }) => {
        const how = restartedBecause && ` It was restarted from a checkpoint: ${restartedBecause}`;
        notifySuccess(`The job has been rescaled.${how}`);
        onClose();
      }}
      onClose={onClose}
    >
      <Text size="sm">
        <b>{summary.name}</b> keeps its state. It needs one slot for each parallel subtask.
      </Text>
      <NativeSelect
        label="Vertex"
        data={[{ value: "", label: "All that have no parallelism of their own" }, ...targets]}
        value={target}
        onChange={(event) => setTarget(event.currentTarget.value)}
      />
      <NumberInput
        data-autofocus
        label="Parallelism"
        min={1}
        max={MAX_PARALLELISM}
        allowDecimal={false}
        allowNegative={false}
        value={parallelism}
        onChange={setParallelism}
      />
    </ConfirmDialog>
  );
}

function CancelDialog({ summary, onOutcome, onClose }: DialogProps) {
  return (
    <ConfirmDialog
      title="Cancel the job"
      confirmLabel="Cancel without a savepoint"
      danger
      onConfirm={() => api.jobs.cancelJob({ jobId: summary.jobId })}
      onDone={({ checkpointPath: path }) => (path ? onOutcome({ title: "The job was canceled", path }) : onClose())}
      onClose={onClose}
    >
      <Text size="sm">
        <b>{summary.name}</b> ends at once. Its state is lost unless it retains its checkpoints. To resume it later,
        stop it with a savepoint instead.
      </Text>
    </ConfirmDialog>
  );
}

function OutcomeDialog({ outcome, onClose }: { outcome: Outcome; onClose: () => void }) {
  return (
    <Dialog title={outcome.title} onClose={onClose}>
      <Stack gap="sm">
        <Text size="sm">
          To start a job from this state, pass this path to <Code>weir job run --from-savepoint</Code>.
        </Text>
        <Code block style={{ whiteSpace: "pre-wrap", overflowWrap: "anywhere" }}>
          {outcome.path}
        </Code>
        <Group justify="flex-end" gap="xs">
          {window.isSecureContext && (
            <CopyButton value={outcome.path}>
              {({ copied, copy }) => (
                <Button variant="default" onClick={copy}>
                  {copied ? "Copied" : "Copy path"}
                </Button>
              )}
            </CopyButton>
          )}
          <Button data-autofocus onClick={onClose}>
            Done
          </Button>
        </Group>
      </Stack>
    </Dialog>
  );
}
