/** Keeps a count for each of three keys, and prints every change of it after the tag. */
export function countingScript(tag: string): string {
  return `CREATE TABLE ticks (k INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '5', 'fields.k.min' = '1', 'fields.k.max' = '3');
CREATE TABLE counts (k INT, n BIGINT) WITH ('connector' = 'print', 'print-identifier' = '${tag}');
INSERT INTO counts SELECT k, COUNT(*) FROM ticks GROUP BY k;`;
}

/** Plans and starts, and then fails permanently with a division by zero. */
export const FAILING_SCRIPT = `CREATE TABLE ticks (k INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '5', 'fields.k.min' = '0', 'fields.k.max' = '0');
CREATE TABLE sink (k INT) WITH ('connector' = 'blackhole');
INSERT INTO sink SELECT 10 / k FROM ticks;`;
