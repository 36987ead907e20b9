import { Table, Text } from "@mantine/core";
import { Dialog } from "../../components/ConfirmDialog";
import type { SqlColumn } from "../../gen/weir/v1/sql_pb";
import type { Cell } from "./cells";
import classes from "./ResultGrid.module.css";

export function CellValue({ cell }: { cell: Cell }) {
  return cell ?? <i className={classes.null}>NULL</i>;
}

/** The values of a row in full. */
export function RowDialog({ columns, cells, onClose }: { columns: SqlColumn[]; cells: Cell[]; onClose: () => void }) {
  return (
    <Dialog title="Row" size={760} onClose={onClose}>
      <Table layout="fixed" horizontalSpacing="xs" highlightOnHover={false}>
        <Table.Tbody>
          {columns.map(({ name, type }, index) => (
            <Table.Tr key={index} style={{ verticalAlign: "top" }}>
              <Table.Td w="30%" className="prewrap">
                {name}
                <Text size="xs" c="dimmed">
                  {type?.text}
                </Text>
              </Table.Td>
              <Table.Td className="prewrap mono">
                <CellValue cell={cells[index] ?? null} />
              </Table.Td>
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Dialog>
  );
}
