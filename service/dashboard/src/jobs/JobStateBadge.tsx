import { StatusBadge, type Tone } from "../components/StatusBadge";
import { enumLabel } from "../format";
import { JobState } from "../gen/weir/v1/api_pb";

const TONES: Partial<Record<JobState, Tone>> = {
  [JobState.RUNNING]: "good",
  [JobState.RESTARTING]: "warning",
  [JobState.FAILED]: "bad",
  [JobState.FINISHED]: "neutral",
  [JobState.CANCELED]: "neutral",
};

export function JobStateBadge({ state }: { state: JobState }) {
  return <StatusBadge tone={TONES[state] ?? "progress"}>{enumLabel(JobState[state])}</StatusBadge>;
}
