"""Rounds of measurements, and their medians and ratios as Markdown."""

import random
import statistics
from argparse import Namespace
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from groups import measuring


class Figure(NamedTuple):
    title: str
    unit: str


RATE, P50, P99 = Figure("rate", "k/s"), Figure("p50", "ms"), Figure("p99", "ms")
FAILED, MISSING, MEMORY = Figure("failed", ""), Figure("not delivered", ""), Figure("private memory", "MiB")
LONGEST, TIME = Figure("longest", "ms"), Figure("time", "s")
# A table with more figures has a row for each figure instead of a column.
COLUMNS_MAX = 13

Figures = dict[Figure, float]
Case = Callable[[], Figures]
Rounds = dict[str, list[Figures]]


class Ratio(NamedTuple):
    figure: Figure
    case: str
    baseline: str
    goal: str = ""


def alternate(options: Namespace, cases: Mapping[str, Case]) -> Rounds:
    """Runs all cases once per round. Each round is shuffled, because a load slows down the next one."""
    rounds: Rounds = {name: [] for name in cases}
    for number in range(options.rounds):
        for name in random.sample(list(cases), len(cases)):
            measuring.say(f"round {number + 1}: {name}")
            rounds[name].append(cases[name]())
    return rounds


@dataclass
class Table:
    rounds: Rounds
    ratios: list[Ratio] = field(default_factory=list)

    def figures(self) -> list[Figure]:
        return list({figure: None for rounds in self.rounds.values() for figures in rounds for figure in figures})

    def values(self, case: str, figure: Figure) -> list[float]:
        return [figures[figure] for figures in self.rounds.get(case, []) if figure in figures]

    def result(self, case: str, figure: Figure) -> float | None:
        """The median of the rounds. Failures are added up instead, because a median would hide them."""
        if not (values := self.values(case, figure)):
            return None
        return sum(values) if figure in (FAILED, MISSING) else statistics.median(values)

    def ratio_row(self, ratio: Ratio) -> list[str] | None:
        """None if a side was not measured, as without Apache or another build."""
        sides = (ratio.case, ratio.baseline)
        ours, theirs = (self.result(case, ratio.figure) for case in sides)
        if ours is None or not theirs:
            return None
        pairs = zip(*(self.values(case, ratio.figure) for case in sides), strict=True)
        each = [value / baseline for value, baseline in pairs if baseline]
        return [ratio.figure.title, *sides, f"{ours / theirs:.2f}", f"{min(each):.2f} to {max(each):.2f}", ratio.goal]

    def markdown(self) -> str:
        figures = self.figures()
        rows = [["", *(figure.title for figure in figures)]]
        rows += [[case, *(measuring.cell(self.result(case, it), it.unit) for it in figures)] for case in self.rounds]
        if len(figures) > COLUMNS_MAX:
            rows = [list(column) for column in zip(*rows, strict=True)]
        text: str = measuring.markdown(rows[0], rows[1:])
        if ratios := list(filter(None, map(self.ratio_row, self.ratios))):
            text += "\n" + measuring.markdown(["", "of", "against", "ratio", "rounds", "goal"], ratios)
        return text


def write_results(file: str, tables: dict[str, Table]) -> None:
    """Writes the file that `raftmq bench --beside` reads."""
    cases = list({case: None for table in tables.values() for case in table.rounds})
    rows = []
    for load, table in tables.items():
        for figure in table.figures():
            title = figure.title if len(tables) == 1 else f"{load}: {figure.title}"
            is_rate = figure.unit == RATE.unit
            values = [table.result(case, figure) for case in cases]
            rows.append((title, "/s" if is_rate else figure.unit, is_rate, values))
    measuring.write_results(file, cases, rows)
