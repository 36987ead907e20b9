import { Button, Group, Stack, Text } from "@mantine/core";
import type { ReactNode } from "react";
import { Dialog } from "../components/ConfirmDialog";
import type { Property } from "./properties";
import { PropertiesInput } from "./PropertiesInput";

interface PropertiesDialogProps {
  value: Property[];
  onChange: (value: Property[]) => void;
  onClose: () => void;
}

export function PropertiesDialog({ value, onChange, onClose }: PropertiesDialogProps) {
  return (
    <Dialog title="Runtime properties" size={720} onClose={onClose}>
      <PropertiesInput value={value} onChange={onChange} />
      <Group justify="flex-end" mt="md">
        <Button onClick={onClose}>Done</Button>
      </Group>
    </Dialog>
  );
}

export interface Question {
  title: string;
  text: ReactNode;
  confirmLabel: string;
  onConfirm: () => void;
}

export function QuestionDialog({ question, onClose }: { question: Question; onClose: () => void }) {
  const confirm = () => {
    onClose();
    question.onConfirm();
  };
  return (
    <Dialog title={question.title} onClose={onClose}>
      <Stack>
        <Text size="sm">{question.text}</Text>
        <Group justify="flex-end" gap="xs">
          <Button data-autofocus variant="default" onClick={onClose}>
            Cancel
          </Button>
          <Button onClick={confirm}>{question.confirmLabel}</Button>
        </Group>
      </Stack>
    </Dialog>
  );
}
