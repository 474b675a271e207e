"""Prints each reported figure beside the range that was witnessed, and gives the verdict."""

from collections import namedtuple
from enum import Enum

from . import NEVER


class Range(namedtuple('Range', 'least most')):
    """The values that agree with what was seen."""

    def widened(self, share):
        return Range(self.least * (1 - share), self.most * (1 + share))

    def divided(self, divisor):
        return Range(self.least / divisor, self.most / divisor)


class Verdict(Enum):
    AGREES = ''
    OFF = 'OFF'
    # The figure lies in its range, but so would a wrong one.
    INCONCLUSIVE = 'INCONCLUSIVE'


Row = namedtuple('Row', 'section figure reported witnessed verdict')


class Table:
    def __init__(self, out):
        self.out = out
        self.rows = []
        self.section = ''
        self.is_heading_due = False

    def begin(self, section):
        self.section = section
        self.is_heading_due = True

    def add(self, figure, reported, witnessed, is_conclusive=True):
        """Adds a row. A figure outside its range is off, however wide the range is."""
        if not witnessed.least <= reported <= witnessed.most:
            verdict = Verdict.OFF
        else:
            verdict = Verdict.AGREES if is_conclusive else Verdict.INCONCLUSIVE
        self.rows.append(Row(self.section, figure, reported, witnessed, verdict))
        if self.is_heading_due:
            self.is_heading_due = False
            print(f'\n{self.section}\n  {"figure":28}{"reported":>15}{"at least":>15}{"at most":>15}', file=self.out)
        most = '' if witnessed.most == NEVER else f'{witnessed.most:,.2f}'
        line = f'  {figure:28}{reported:15,.2f}{witnessed.least:15,.2f}{most:>15}  {verdict.value}'
        print(line.rstrip(), file=self.out, flush=True)

    def conclude(self, errors):
        """Names the figures that did not agree, and returns the exit code."""
        off = [row for row in self.rows if row.verdict == Verdict.OFF]
        inconclusive = [row for row in self.rows if row.verdict == Verdict.INCONCLUSIVE]
        for row in off:
            print(f'off: {row.section}: {row.figure}', file=errors)
        for row in inconclusive:
            print(f'inconclusive: {row.section}: {row.figure}', file=errors)
        if inconclusive:
            print('witness: these ranges would hide an error: the machine was disturbed, or the window too short', file=errors)
        if not self.rows:
            print('witness: nothing was compared: no point has clients in real time, or gossips over TCP', file=errors)
        if off:
            return OFF_EXIT_CODE
        return INCONCLUSIVE_EXIT_CODE if inconclusive or not self.rows else 0


OFF_EXIT_CODE = 1
INCONCLUSIVE_EXIT_CODE = 2
