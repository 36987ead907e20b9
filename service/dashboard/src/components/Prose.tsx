import { Code } from "@mantine/core";
import { capitalize } from "../format";

/** A sentence from the server, which starts in lower case and has commands and keys in backticks. */
export function Prose({ children }: { children: string }) {
  const parts = capitalize(children).split(/`([^`]+)`/);
  return (
    <span className="prewrap">{parts.map((part, index) => (index % 2 ? <Code key={index}>{part}</Code> : part))}</span>
  );
}
