"""Generated SQL as a tree, so that it can be shrunk."""

import dataclasses
import re
from collections.abc import Iterable, Iterator


@dataclasses.dataclass(frozen=True)
class Node:
    """SQL text with embedded nodes.

    A node can be replaced by each of `simpler` and by each descendant of the same `kind`. One node can be embedded several times, as the
    divisor in `b <> 0 AND a / b > 1` is: `parts` then holds its index in `children` more than once. `duckdb` replaces `parts` where that dialect differs.
    """

    parts: tuple[str | int, ...]
    children: tuple["Node", ...] = ()
    kind: str | None = None
    simpler: tuple["Node", ...] = ()
    duckdb: tuple[str | int, ...] = ()

    def __str__(self) -> str:
        return "".join(part if isinstance(part, str) else str(self.children[part]) for part in self.parts)

    def for_duckdb(self) -> str:
        return "".join(part if isinstance(part, str) else self.children[part].for_duckdb() for part in self.duckdb or self.parts)


def sql(*pieces: str | Node, kind: str | None = None, simpler: Iterable[Node] = ()) -> Node:
    """Concatenates strings and nodes."""
    parts: list[str | int] = []
    children: dict[int, tuple[int, Node]] = {}
    for piece in pieces:
        parts.append(piece if isinstance(piece, str) else children.setdefault(id(piece), (len(children), piece))[0])
    return Node(tuple(parts), tuple(child for _, child in children.values()), kind, tuple(simpler))


def dialects(flink: str, duckdb: str, *operands: Node, kind: str | None = None) -> Node:
    """Fills two templates, in which `{0}` is the first operand."""

    def parts(template: str) -> tuple[str | int, ...]:
        return tuple(int(piece) if index % 2 else piece for index, piece in enumerate(re.split(r"\{(\d)\}", template)))

    return Node(parts(flink), operands, kind, duckdb=parts(duckdb))


def optional(*pieces: str | Node) -> Node:
    """A clause that shrinking may remove."""
    return sql(*pieces, simpler=[sql()])


def reductions(node: Node) -> Iterator[Node]:
    """Yields trees with one node simplified, larger steps first."""
    yield from node.simpler
    if node.kind is not None:
        yield from (descendant for descendant in descendants(node) if descendant.kind == node.kind)
    for index, child in enumerate(node.children):
        for reduced in reductions(child):
            yield dataclasses.replace(node, children=(*node.children[:index], reduced, *node.children[index + 1 :]))


def descendants(node: Node) -> Iterator[Node]:
    for child in node.children:
        yield child
        yield from descendants(child)
