import { Box, Text } from "@mantine/core";
import { useState } from "react";
import { api } from "../../api/clients";
import { ActionButton } from "../../components/ActionButton";
import { ConfirmForm } from "../../components/ConfirmDialog";
import type { ApplicationOperation } from "../../gen/weir/v1/application_pb";
import { isInProgress } from "../operations";

/** Shown only for a running backfill. It asks for confirmation in place, because it also appears in dialogs. */
export function CancelBackfill({ name, operation }: { name: string; operation: ApplicationOperation }) {
  const [confirming, setConfirming] = useState<bigint>();
  if (!operation.backfill || !isInProgress(operation)) return null;
  const close = () => setConfirming(undefined);
  return (
    <Box mt="xs">
      {confirming === operation.id ? (
        <ConfirmForm
          danger
          confirmLabel="Discard the replay"
          cancelLabel="Keep replaying"
          onConfirm={() => api.applications.cancelBackfill({ name, operationId: operation.id })}
          onDone={close}
          onClose={close}
        >
          <Text size="sm">{`Version ${operation.fromVersion} stays as it is. Another backfill starts over.`}</Text>
        </ConfirmForm>
      ) : (
        <ActionButton scope="application" size="xs" onClick={() => setConfirming(operation.id)}>
          Cancel backfill
        </ActionButton>
      )}
    </Box>
  );
}
