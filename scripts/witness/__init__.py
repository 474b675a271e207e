"""Holds what quorumbench reports against what tcpdump, strace and /proc see of the same runs (docs/internals/witness.md).

`experiments` lists what runs, and `runs` runs it. `capture`, `trace`, `proc` and `results` each read one source. `counts` and
`times` derive from them the range in which each figure must lie, and `table` gives the verdict.

Moments are nanoseconds on the wall clock, and durations are nanoseconds.
"""

US = 1_000
MS = 1_000_000
SECOND = 1_000_000_000
NEVER = float('inf')


class Failure(Exception):
    """A reason why nothing can be compared."""
