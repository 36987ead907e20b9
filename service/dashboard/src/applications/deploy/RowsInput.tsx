import { Button, CloseButton, Group, Input, Stack, Textarea } from "@mantine/core";
import { PlusIcon } from "@primer/octicons-react";

interface RowsInputProps {
  label: string;
  description?: string;
  error?: string;
  /** What one row is, such as "property". */
  noun: string;
  /** Only the last one may be empty. */
  columns: string[];
  rows: string[][];
  onChange: (rows: string[][]) => void;
}

/** An editable list. Its cells are text areas, because a text input would drop the line breaks of a value. */
export function RowsInput({ label, description, error, noun, columns, rows, onChange }: RowsInputProps) {
  return (
    <Input.Wrapper label={label} description={description} error={error} labelElement="div">
      <Stack gap={6} my={6} align="flex-start">
        {rows.map((row, index) => (
          <Group key={index} gap={6} wrap="nowrap" w="100%">
            {columns.map((column, position) => (
              <Textarea
                key={column}
                aria-label={`${column} of ${noun} ${index + 1}`}
                placeholder={column}
                flex={1}
                autosize
                maxRows={6}
                spellCheck={false}
                required={position < columns.length - 1}
                value={row[position]}
                onChange={(event) => onChange(rows.with(index, row.with(position, event.currentTarget.value)))}
              />
            ))}
            <CloseButton
              aria-label={`Remove ${noun} ${index + 1}`}
              onClick={() => onChange(rows.toSpliced(index, 1))}
            />
          </Group>
        ))}
        <Button
          size="xs"
          variant="default"
          leftSection={<PlusIcon />}
          onClick={() => onChange([...rows, columns.map(() => "")])}
        >
          Add {noun}
        </Button>
      </Stack>
    </Input.Wrapper>
  );
}
