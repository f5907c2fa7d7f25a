"""Counts the runs of each task in a shared file, which costs a task no system call."""

import mmap
import os

VARIABLE = "HERO_BENCH_MARKS"

with open(os.environ[VARIABLE], "r+b") as _file:
    runs = mmap.mmap(_file.fileno(), 0)


def mark(number: int) -> None:
    runs[number] += 1
