import { Table, Text } from "@mantine/core";
import { HeaderRow } from "../components/HeaderRow";
import type { FieldChange } from "../gen/weir/v1/application_pb";

interface FieldChangesProps {
  changes: FieldChange[];
  /** The headings of the old and the new values. */
  sides: [string, string];
}

/** The differences between two versions besides their code, which is compared line by line. */
export function FieldChanges({ changes, sides }: FieldChangesProps) {
  const shown = changes.filter(({ field }) => field !== "code");
  if (shown.length === 0) return <Text size="sm">The settings are the same.</Text>;
  return (
    <Table aria-label="Changed settings" layout="fixed" horizontalSpacing="xs">
      <HeaderRow headings={["Setting", ...sides]} />
      <Table.Tbody className="mono prewrap">
        {shown.map(({ field, oldValue, newValue }) => (
          <Table.Tr key={field}>
            <Table.Td>{field}</Table.Td>
            {[oldValue, newValue].map((value, index) => (
              <Table.Td key={index}>
                {value ?? (
                  <Text span inherit c="dimmed" fs="italic">
                    not set
                  </Text>
                )}
              </Table.Td>
            ))}
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}
