"""Prints tables of results, and the logs of failed trials."""

import os
from pathlib import Path


def print_markdown(header: list[str], rows: list[list[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(header, *rows, strict=True)]
    for row in [header, ["-" * width for width in widths], *rows]:
        print(f"| {' | '.join(cell.ljust(width) for cell, width in zip(row, widths, strict=True))} |")


def print_logs_in_ci(directory: Path) -> None:
    # CI discards the directory.
    if os.environ.get("CI"):
        # The timeline has the failed requests. It comes last, because a truncated log may show only its end.
        for file in [*sorted(directory.glob("*.log")), directory / "timeline"]:
            print(f"--- {file.name}", *file.read_text(errors="replace").splitlines()[-80:], sep="\n")
