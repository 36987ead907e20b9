import { Button, Group, Menu, TextInput } from "@mantine/core";
import { CheckIcon, ChevronDownIcon, FileIcon, PencilIcon, PlusIcon, TrashIcon } from "@primer/octicons-react";
import { useState, type SubmitEvent } from "react";
import { Dialog } from "../../components/ConfirmDialog";
import { QuestionDialog } from "../dialogs";
import type { Drafts } from "./useDrafts";

export function DraftMenu({ drafts }: { drafts: Drafts }) {
  const { list, current } = drafts;
  const [dialog, setDialog] = useState<"add" | "rename" | "remove">();
  const close = () => setDialog(undefined);
  const names = list.map(({ name }) => name);
  const removal = {
    title: `Delete ${current.name}?`,
    text: "This deletes the draft's SQL, properties and test cases. It cannot be undone.",
    confirmLabel: "Delete",
    onConfirm: drafts.remove,
  };
  return (
    <>
      <Menu position="bottom-start" returnFocus={false}>
        <Menu.Target>
          <Button
            size="xs"
            variant="default"
            maw={200}
            aria-label={`Drafts: ${current.name}`}
            leftSection={<FileIcon size={14} />}
            rightSection={<ChevronDownIcon size={14} />}
          >
            {current.name}
          </Button>
        </Menu.Target>
        <Menu.Dropdown mah="70vh" maw={320} style={{ overflowY: "auto" }}>
          {list.map(({ id, name }) => (
            <Menu.Item
              key={id}
              className="prewrap"
              rightSection={id === current.id && <CheckIcon />}
              onClick={() => drafts.open(id)}
            >
              {name}
            </Menu.Item>
          ))}
          <Menu.Divider />
          <Menu.Item leftSection={<PlusIcon />} onClick={() => setDialog("add")}>
            New draft
          </Menu.Item>
          <Menu.Item leftSection={<PencilIcon />} onClick={() => setDialog("rename")}>
            Rename
          </Menu.Item>
          <Menu.Item leftSection={<TrashIcon />} disabled={list.length === 1} onClick={() => setDialog("remove")}>
            Delete
          </Menu.Item>
        </Menu.Dropdown>
      </Menu>
      {dialog === "add" && (
        <NameDialog title="New draft" initial="" taken={names} onName={drafts.add} onClose={close} />
      )}
      {dialog === "rename" && (
        <NameDialog
          title="Rename the draft"
          initial={current.name}
          taken={names}
          onName={drafts.rename}
          onClose={close}
        />
      )}
      {dialog === "remove" && <QuestionDialog question={removal} onClose={close} />}
    </>
  );
}

interface NameDialogProps {
  title: string;
  initial: string;
  taken: string[];
  onName: (name: string) => void;
  onClose: () => void;
}

function NameDialog({ title, initial, taken, onName, onClose }: NameDialogProps) {
  const [text, setText] = useState(initial);
  const name = text.trim();
  const isTaken = name !== initial && taken.includes(name);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    onClose();
    onName(name);
  };
  return (
    <Dialog title={title} size={400} onClose={onClose}>
      <form onSubmit={submit}>
        <TextInput
          label="Name"
          data-autofocus
          maxLength={60}
          value={text}
          error={isTaken && "Another draft has this name."}
          onChange={(event) => setText(event.currentTarget.value)}
        />
        <Group justify="flex-end" gap="xs" mt="md">
          <Button variant="default" onClick={onClose}>
            Cancel
          </Button>
          <Button type="submit" disabled={!name || isTaken}>
            Save
          </Button>
        </Group>
      </form>
    </Dialog>
  );
}
