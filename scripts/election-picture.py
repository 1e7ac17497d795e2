#!/usr/bin/env python3
"""Draws a run of the demo as a timeline. `make picture` calls it.

    make demo SCENARIO=kill | scripts/election-picture.py FILE.svg

Every time in the picture is one that the demo has printed. If the demo did not pass, FILE.svg stays as it is.
"""

import re
import sys
from dataclasses import dataclass
from pathlib import Path

REPLICAS = "abc"
WIDTH, HEIGHT = 760, 250
# The edges of the timeline, and the height of a replica's row and of an invoice in it.
LEFT, RIGHT, TOP = 92, 740, 68
ROW, BOX = 40, 26
BOTTOM = TOP + ROW * len(REPLICAS)
CAPTION = "A real run, with the lock in a file. With a lock on a server, the gap after a crash is up to 15 s by default."

# The picture has a background of its own, so it is readable even if the page has another theme than the browser.
STYLE = """
text { font: 13px system-ui, Helvetica, Arial, sans-serif; fill: #1f2328 }
.card { fill: #fff; stroke: #d1d9e0 } .gap { fill: #fff1c2 } .work { fill: #0969da }
.waits { stroke: #818b98; stroke-width: 2; stroke-dasharray: 2 4 } .axis { stroke: #818b98 }
.crash { stroke: #cf222e; stroke-width: 2 } .red { fill: #cf222e } .note { fill: #59636e; font-size: 12px }
.number { fill: #fff; font-size: 12px } .bold { font-weight: 600 }
@media (prefers-color-scheme: dark) {
text { fill: #f0f6fc } .card { fill: #0d1117; stroke: #3d444d } .gap { fill: #3d3110 } .work { fill: #1f6feb }
.crash { stroke: #ff7b72 } .red { fill: #ff7b72 } .note { fill: #9198a1 }
}
"""


@dataclass(frozen=True)
class Invoice:
    replica: str
    number: int
    begin: float
    end: float


@dataclass(frozen=True)
class Run:
    """All times are seconds since the start of the demo."""

    invoices: list[Invoice]
    crash: float
    restart: float
    gap: float
    # The invoices on both sides of the gap.
    before: Invoice
    after: Invoice

    def x(self, time: float) -> float:
        begin, end = self.invoices[0].begin, max(self.invoices[-1].end, self.restart)
        return round(LEFT + (time - begin) / (end - begin) * (RIGHT - LEFT), 1)


def parse(output: str) -> Run:
    def find(pattern: str) -> re.Match[str]:
        match = re.search(pattern, output)
        if not match:
            sys.exit(f"election-picture: no picture, because the demo printed no line like {pattern!r}")
        return match

    find("PASS kill")
    find(r"lock\s+\(a\s+file\)")
    sent = re.findall(r"([\d.]+) s +(\w) sent invoice (\d+) in (\d+) ms", output)
    invoices = [Invoice(replica, int(number), float(end) - int(ms) / 1000, float(end)) for end, replica, number, ms in sent]
    by_number = {str(invoice.number): invoice for invoice in invoices}
    gap, before, after = find(r"gap in the work: ([\d.]+) s, between invoices (\d+) and (\d+)").groups()
    crash, restart = (float(find(rf"([\d.]+) s +\w {event}")[1]) for event in ("crashes", "runs again"))
    return Run(invoices, crash, restart, float(gap), by_number[before], by_number[after])


def text(x: float, y: float, words: str, style: str = "", anchor: str = "start") -> str:
    return f'<text class="{style}" x="{x:g}" y="{y:g}" text-anchor="{anchor}">{words}</text>'


def line(style: str, x1: float, y1: float, x2: float, y2: float) -> str:
    return f'<path class="{style}" d="M{x1:g} {y1:g}L{x2:g} {y2:g}"/>'


def rectangle(style: str, x: float, y: float, width: float, height: float, radius: int = 0) -> str:
    return f'<rect class="{style}" x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}" rx="{radius}"/>'


def middle_of(replica: str) -> float:
    return TOP + ROW * (REPLICAS.index(replica) + 0.5)


def rows(run: Run) -> list[str]:
    shapes = []
    for replica in REPLICAS:
        y = middle_of(replica)
        shapes.append(text(20, y + 4, f"replica {replica}", "bold"))
        if replica == run.before.replica:
            shapes.append(text((run.x(run.crash) + run.x(run.restart)) / 2, y + 4, "down", "note", "middle"))
            shapes.append(line("waits", run.x(run.restart), y, RIGHT, y))
            shapes.append(text(run.x(run.restart), y - 6, "restarted", "note"))
        else:
            shapes.append(line("waits", LEFT, y, run.x(run.after.begin) if replica == run.after.replica else RIGHT, y))
    for invoice in run.invoices:
        left, right, y = run.x(invoice.begin), run.x(invoice.end), middle_of(invoice.replica)
        shapes.append(rectangle("work", left + 1, y - BOX / 2, right - left - 2, BOX, 3))
        shapes.append(text((left + right) / 2, y + 4, str(invoice.number), "number", "middle"))
    return shapes


def axis(run: Run) -> list[str]:
    shapes = [line("axis", LEFT, BOTTOM, RIGHT, BOTTOM)]
    begin = run.invoices[0].begin
    for second in range(int(run.invoices[-1].end - begin) + 1):
        x = run.x(begin + second)
        shapes += [line("axis", x, BOTTOM, x, BOTTOM + 4), text(x, BOTTOM + 18, f"{second} s", "note", "middle")]
    return shapes


def draw(run: Run) -> str:
    old, new, gap = run.before.replica, run.after.replica, f"{run.gap:.2f} s"
    left, right, crash = run.x(run.before.end), run.x(run.after.begin), run.x(run.crash)
    title = (
        f"Replica {old} leads and sends invoices 1 to {run.before.number}. It is killed. After a gap of {gap}, "
        f"replica {new} leads and continues with invoice {run.after.number}. No two replicas work at once."
    )
    shapes = [
        f'<title id="title">{title}</title>',
        f"<style>{STYLE}</style>",
        rectangle("card", 0.5, 0.5, WIDTH - 1, HEIGHT - 1, 6),
        text(20, 26, "Each box is an invoice. Only the leader sends them, and the other replicas wait."),
        rectangle("gap", left, TOP - 26, right - left, BOTTOM - TOP + 26),
        text((left + right) / 2, TOP - 8, f"gap: {gap}", "bold", "middle"),
        *rows(run),
        line("crash", crash, TOP - 26, crash, TOP + ROW * (REPLICAS.index(old) + 1)),
        text(min(left, crash) - 8, TOP - 8, f"kill -9 of the leader, {old}", "red bold", "end"),
        text(right + 8, TOP - 8, f"{new} leads and continues", "bold"),
        *axis(run),
        text(20, HEIGHT - 16, CAPTION, "note"),
    ]
    size = f'width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size} role="img" aria-labelledby="title">', *shapes, "</svg>\n"])


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    output = sys.stdin.read()
    print(output, end="", flush=True)
    Path(sys.argv[1]).write_text(draw(parse(output)), encoding="utf-8")


if __name__ == "__main__":
    main()
