/** A runtime property, which SQL reads as `${group.key}`. */
export interface Property {
  group: string;
  key: string;
  value: string;
}

export type PropertyGroups = Record<string, { values: Record<string, string> }>;

/** A later property replaces an earlier one of the same name. Those without a full name are left out. */
export function toGroups(properties: Property[]): PropertyGroups {
  const groups = new Map<string, Map<string, string>>();
  for (const { group, key, value } of properties) {
    if (group && key) groups.set(group, (groups.get(group) ?? new Map<string, string>()).set(key, value));
  }
  return Object.fromEntries([...groups].map(([group, values]) => [group, { values: Object.fromEntries(values) }]));
}

/** Adds an empty group, because a session that has received any group keeps its definitions out of the shared catalog. */
export function withLocalDefinitions(groups: PropertyGroups): PropertyGroups {
  return { editor: { values: {} }, ...groups };
}

export function fromGroups(groups: PropertyGroups): Property[] {
  return Object.entries(groups)
    .flatMap(([group, { values }]) => Object.entries(values).map(([key, value]) => ({ group, key, value })))
    .sort((a, b) => a.group.localeCompare(b.group) || a.key.localeCompare(b.key));
}

/** Names a property that is set twice. */
export function propertiesProblem(properties: Property[]): string | undefined {
  const repeated = properties.find(
    ({ group, key }, index) => key && properties.findIndex((it) => it.group === group && it.key === key) < index,
  );
  return repeated && `${repeated.group}.${repeated.key} is set twice.`;
}
