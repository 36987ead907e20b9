import { Group, Pagination } from "@mantine/core";
import { useState, type ReactNode } from "react";

/** One page of a long list, and the control that selects it. */
export function usePaged<T>(items: T[], size: number): { page: T[]; pager: ReactNode } {
  const [requested, setRequested] = useState(1);
  const pages = Math.max(Math.ceil(items.length / size), 1);
  const current = Math.min(requested, pages);
  const pager = pages > 1 && (
    <Group justify="flex-end" p="sm">
      <Pagination
        size="sm"
        total={pages}
        value={current}
        onChange={setRequested}
        getControlProps={(control) => ({ "aria-label": `${control} page` })}
      />
    </Group>
  );
  return { page: items.slice((current - 1) * size, current * size), pager };
}
