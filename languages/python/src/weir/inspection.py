"""The rows and stacks of a running job or application."""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import Any

from ._target import duration_text, known_fields


@dataclass(frozen=True)
class Sample:
    """Rows of one operator as JSON values. `kinds` has `+I`, `-U`, `+U` or `-D` for each row."""

    operator: str
    name: str
    rows: list[dict[str, Any]]
    kinds: list[str]
    truncated: bool
    warnings: list[str]


@dataclass(frozen=True)
class WorkerStacks:
    """The stacks of a JVM or Python worker, or the reason why there are none."""

    task_manager: str
    worker: str
    stacks: str
    error: str


class Inspectable(ABC):
    @abstractmethod
    def _run(self, command: str, *arguments: str | None, **options: object) -> list[dict[str, Any]]:
        """Runs a command on this job or application."""

    def sample(self, operator: str | None = None, *, rows: int | None = None, duration: float | None = None) -> list[Sample]:
        """The next rows that an operator emits, or by default that each sink receives. Waits for at most `duration` seconds."""
        return [Sample(**known_fields(Sample, values)) for values in self._run("sample", operator=operator, rows=rows, duration=duration_text(duration))]

    def stacks(self) -> list[WorkerStacks]:
        """What the JVM and Python workers are doing now."""
        return [WorkerStacks(**known_fields(WorkerStacks, values)) for values in self._run("stacks")]
