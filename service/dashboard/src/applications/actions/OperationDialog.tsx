import { Button, Group, Stack, Text } from "@mantine/core";
import { useState } from "react";
import { ConfirmForm, Dialog, type ConfirmFormProps } from "../../components/ConfirmDialog";
import type { ApplicationOperation } from "../../gen/weir/v1/application_pb";
import { Warnings } from "../ChangePreview";
import { OperationProgress } from "../OperationProgress";

interface Begun {
  operation?: ApplicationOperation;
  warnings?: string[];
}

interface OperationDialogProps extends Omit<ConfirmFormProps<Begun>, "onDone"> {
  /** Of the application. */
  name: string;
  title: string;
  size?: number;
  /** Called instead of `onClose` once the request was accepted. */
  onLeave?: () => void;
}

/** Asks for confirmation, and then shows the progress of the operation. */
export function OperationDialog({ name, title, size, onLeave, ...form }: OperationDialogProps) {
  const [begun, setBegun] = useState<Begun>();
  const close = (begun && onLeave) ?? form.onClose;
  return (
    <Dialog title={title} size={size} onClose={close}>
      {begun ? <Progress name={name} onClose={close} {...begun} /> : <ConfirmForm {...form} onDone={setBegun} />}
    </Dialog>
  );
}

function Progress({ name, operation, warnings = [], onClose }: Begun & { name: string; onClose: () => void }) {
  const [ended, setEnded] = useState(!operation);
  return (
    <Stack gap="sm">
      <Warnings warnings={warnings} />
      {operation ? (
        <OperationProgress name={name} operation={operation} onEnd={() => setEnded(true)} />
      ) : (
        <Text size="sm">Done. No operation was needed.</Text>
      )}
      <Group justify="flex-end" mt="xs">
        <Button autoFocus variant={ended ? "filled" : "default"} onClick={onClose}>
          {ended ? "Done" : "Continue in the background"}
        </Button>
      </Group>
    </Stack>
  );
}
