"""What one site is asked to do."""

from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

PROJECT = Path(__file__).resolve().parents[2]


class Mode(StrEnum):
    BALANCER = "balancer"
    FIREWALLED = "firewalled"
    DIRECT = "direct"


@dataclass(frozen=True)
class Plan:
    program: Path
    mode: Mode
    # Further lines for the members' files.
    settings: list[str]
    keep: Path | None

    @property
    def balanced(self) -> bool:
        return self.mode != Mode.DIRECT
