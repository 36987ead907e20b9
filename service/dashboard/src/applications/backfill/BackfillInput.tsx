import { Checkbox, Stack, TextInput } from "@mantine/core";
import type { BackfillChoice } from "./choice";

interface BackfillInputProps {
  value: BackfillChoice;
  onChange: (value: BackfillChoice) => void;
}

export function BackfillInput({ value, onChange }: BackfillInputProps) {
  return (
    <Stack gap="sm">
      <Checkbox
        label="Backfill"
        description="Rebuilds the state by replaying the input while the current version keeps running."
        checked={value.enabled}
        onChange={(event) => onChange({ ...value, enabled: event.currentTarget.checked })}
      />
      {value.enabled && (
        <Stack gap="sm" pl="xl">
          <Checkbox
            label="Accept an inexact result"
            description="Needed if input has expired, or if the query uses lookups, processing time or a TTL."
            checked={value.allowInexact}
            onChange={(event) => onChange({ ...value, allowInexact: event.currentTarget.checked })}
          />
          {value.allowInexact && (
            <TextInput
              type="datetime-local"
              label="Replay from"
              description="In your time zone. If empty, from the oldest retained record."
              maw={400}
              value={value.from}
              onChange={(event) => onChange({ ...value, from: event.currentTarget.value })}
            />
          )}
        </Stack>
      )}
    </Stack>
  );
}
