import { Anchor } from "@mantine/core";
import type { Position } from "./problems";

/** Moves the editor's cursor. */
export type JumpTo = (position: Position) => void;

export function PositionLink({
  position,
  onJump,
  lineOnly,
}: {
  position: Position;
  onJump: JumpTo;
  lineOnly?: boolean;
}) {
  return (
    <Anchor component="button" size="sm" className="nowrap" onClick={() => onJump(position)}>
      Line {position.line}
      {!lineOnly && `, column ${position.column}`}
    </Anchor>
  );
}
