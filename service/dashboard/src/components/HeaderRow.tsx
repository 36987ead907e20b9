import { Table } from "@mantine/core";

/** A column's title. `numeric` aligns it with right-aligned cells. */
export type Heading = string | { numeric: string };

export function HeaderRow({ headings }: { headings: Heading[] }) {
  return (
    <Table.Thead>
      <Table.Tr>
        {headings.map((heading, index) => (
          <Table.Th key={index} scope="col" className={typeof heading === "string" ? undefined : "numeric"}>
            {typeof heading === "string" ? heading : heading.numeric}
          </Table.Th>
        ))}
      </Table.Tr>
    </Table.Thead>
  );
}

export const numeric = (...titles: string[]): Heading[] => titles.map((title) => ({ numeric: title }));
