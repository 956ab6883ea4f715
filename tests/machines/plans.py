"""What one site is asked to do."""

from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from network import GROUP_ADDRESS, HELD_ADDRESS

PROJECT = Path(__file__).resolve().parents[2]


class Mode(StrEnum):
    LEADER = "leader"
    SECURED = "secured"
    BALANCER = "balancer"
    FIREWALLED = "firewalled"
    DIRECT = "direct"


# The modes in which the leader holds the group's address.
HELD = (Mode.LEADER, Mode.SECURED)


@dataclass(frozen=True)
class Plan:
    program: Path
    mode: Mode
    # Further lines for the members' files.
    settings: list[str]
    keep: Path | None

    @property
    def balanced(self) -> bool:
        return self.mode in (Mode.BALANCER, Mode.FIREWALLED)

    @property
    def group_address(self) -> str:
        return HELD_ADDRESS if self.mode in HELD else GROUP_ADDRESS
