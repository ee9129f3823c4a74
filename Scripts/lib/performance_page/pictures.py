"""Draws the pages' pictures as SVG. The same results always give the same text, so check-claims can compare it.

A picture has a background of its own and follows the reader's light or dark mode, so it is readable on any page.
"""
import dataclasses
import html
import math
import statistics

from .results import Document
from .text import number

WIDTH: int = 820
# The colours of LoadGen's reports, which colour-blind readers can tell apart.
STYLE: str = """
text { font: 13px system-ui, sans-serif; fill: currentColor } .head { font-weight: 600 }
line, polyline, circle { stroke: currentColor } circle { fill: currentColor; stroke-width: 1.5 }
polyline { fill: none; stroke-width: 2 } .thick { stroke-width: 3 } .sample { opacity: .6; stroke: none }
.bar { stroke-width: 16 }
svg { color: #1b1f24 } .paper, .hollow { fill: #fff } .rule { color: #d8dee4 } .faint, .unclear { color: #59636e }
.blue, .better { color: #0072b2 } .orange, .worse { color: #d55e00 }
@media (prefers-color-scheme: dark) {
  svg { color: #e6edf3 } .paper, .hollow { fill: #0d1117 } .rule { color: #30363d } .faint, .unclear { color: #9198a1 }
  .blue, .better { color: #58b0e8 } .orange, .worse { color: #ff8b3d } }
"""

Point = tuple[float, float]


class Drawing:
    """Later elements cover earlier ones. A `style` holds classes of STYLE."""

    def __init__(self) -> None:
        self._elements: list[str] = []

    def line(self, style: str, start: Point, end: Point) -> None:
        self._elements.append(
            f'<line class="{style}" x1="{start[0]:.1f}" y1="{start[1]:.1f}" x2="{end[0]:.1f}" y2="{end[1]:.1f}"/>')

    def curve(self, style: str, points: list[Point]) -> None:
        places: str = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
        self._elements.append(f'<polyline class="{style}" points="{places}"/>')

    def dot(self, style: str, at: Point) -> None:
        self._elements.append(f'<circle class="{style}" cx="{at[0]:.1f}" cy="{at[1]:.1f}" r="3.5"/>')

    def text(self, style: str, text: str, at: Point, anchor: str = "start") -> None:
        """`at` is at half the text's height."""
        self._elements.append(f'<text class="{style}" x="{at[0]:.1f}" y="{at[1] + 4.5:.1f}" text-anchor="{anchor}">'
                              f"{html.escape(text)}</text>")

    def file(self, height: float) -> str:
        return "\n".join([
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height:.0f}" width="{WIDTH}" '
            f'height="{height:.0f}">', f"<style>{STYLE}</style>",
            '<rect class="paper" width="100%" height="100%" rx="6"/>', *self._elements, "</svg>", ""])


@dataclasses.dataclass(frozen=True)
class Axis:
    """Places the values from the first tick to the last between `start` and `end`. Others stay at the nearer end."""
    ticks: list[float]
    start: float
    end: float
    is_logarithmic: bool = False

    def place(self, value: float) -> float:
        scaled = math.log if self.is_logarithmic else float
        low, high = self.ticks[0], self.ticks[-1]
        share: float = (scaled(min(max(value, low), high)) - scaled(low)) / (scaled(high) - scaled(low))
        return self.start + share * (self.end - self.start)


def ticks_from_zero(most: float, steps_max: int = 5) -> list[float]:
    power: float = 10.0 ** math.floor(math.log10(most / steps_max))
    step: float = next(power * factor for factor in (1, 2, 5, 10, 20) if power * factor * steps_max >= most)
    return [step * index for index in range(math.ceil(most / step) + 1)]


def powers_of_ten(values: list[float]) -> list[float]:
    low: int = math.floor(math.log10(min(values)))
    return [10.0 ** power for power in range(low, max(low + 1, math.ceil(math.log10(max(values)))) + 1)]


def label(tick: float) -> str:
    return f"{tick / 1e6:g}M" if tick >= 1e6 else f"{tick / 1e3:g}k" if tick >= 1e4 else f"{tick:,g}"


def panel(drawing: Drawing, title: str, across: Axis, up: Axis, unit: str) -> None:
    """The grid and the labels of a chart. `unit` is that of the horizontal axis."""
    drawing.text("head", title, (across.start - 40, up.end - 24))
    for tick in up.ticks:
        drawing.line("rule", (across.start - 8, up.place(tick)), (across.end + 8, up.place(tick)))
        drawing.text("faint", label(tick), (across.start - 12, up.place(tick)), "end")
    for tick in across.ticks:
        drawing.line("faint", (across.place(tick), up.start), (across.place(tick), up.start + 4))
        drawing.text("faint", label(tick), (across.place(tick), up.start + 15), "middle")
    drawing.text("faint", unit, ((across.start + across.end) / 2, up.start + 35), "middle")


def ratios(groups: dict[str, list[tuple[str, Document]]], reach: int = 2) -> str:
    """A forest plot of named rows under headings: each row's ratio, its interval, and LoadGen's finding.

    The axis ends at the factor `reach`. An arrow stands for a ratio beyond it.
    """
    drawing = Drawing()
    axis = Axis([1 / reach, reach ** -0.5, 1, reach ** 0.5, reach], 240, 520, is_logarithmic=True)
    for tick, text in zip(axis.ticks[::2], (f"{reach}× worse", "equal", f"{reach}× better"), strict=True):
        drawing.text("faint", text, (axis.place(tick), 18), "middle")
    y: float = 18
    for heading, rows in groups.items():
        y += 26
        drawing.text("head", heading, (14, y))
        for name, row in rows:
            y += 20
            for tick in axis.ticks[::2]:
                drawing.line("faint" if tick == 1 else "rule", (axis.place(tick), y - 10), (axis.place(tick), y + 10))
            drawing.text("", name, (26, y))
            if "low" in row:
                drawing.line(f"thick {row['verdict']}", (axis.place(row["low"]), y), (axis.place(row["high"]), y))
            if 1 / reach <= row["ratio"] <= reach:
                drawing.dot(row["verdict"], (axis.place(row["ratio"]), y))
            else:
                tip, back = axis.place(row["ratio"]), -7 if row["ratio"] > 1 else 7
                drawing.curve(row["verdict"], [(tip + back, y - 5), (tip, y), (tip + back, y + 5)])
            drawing.text(row["verdict"], row["finding"], (axis.end + 20, y))
    return drawing.file(y + 22)


@dataclasses.dataclass(frozen=True)
class RatePoint:
    rate: float
    # In milliseconds, by the name of the percentile. One that rests on too few values is absent.
    latencies: dict[str, float]
    is_sustained: bool


def latencies(curves: dict[str, list[RatePoint]]) -> str:
    """A chart for each curve. They share the axis of the latencies."""
    drawing = Drawing()
    values: list[float] = [value for curve in curves.values() for point in curve for value in point.latencies.values()]
    up = Axis(powers_of_ten(values), 250, 44, is_logarithmic=True)
    width: float = WIDTH / len(curves)
    colours: dict[str, str] = {"p99": "orange", "median": "blue"}
    for index, (title, points) in enumerate(curves.items()):
        across = Axis(ticks_from_zero(max(point.rate for point in points), 4), index * width + 62,
                      (index + 1) * width - 28)
        panel(drawing, f"{title}, ms", across, up, "offered per second")
        for name, colour in colours.items():
            known: list[RatePoint] = [point for point in points if name in point.latencies]
            places: list[Point] = [(across.place(point.rate), up.place(point.latencies[name])) for point in known]
            drawing.curve(colour, places)
            for point, place in zip(known, places, strict=True):
                drawing.dot(colour if point.is_sustained else f"{colour} hollow", place)
    for index, (name, style) in enumerate([*colours.items(), ("this rate was not sustained", "hollow")]):
        drawing.dot(style, (26 + 90 * index, 312))
        drawing.text("", name, (36 + 90 * index, 312))
    return drawing.file(330)


def samples(charts: dict[str, dict[int, list[float]]], unit: str) -> str:
    """A chart for each quantity over a count: a dot for each run, and a line through the medians."""
    drawing = Drawing()
    width: float = WIDTH / len(charts)
    for index, (title, runs) in enumerate(charts.items()):
        across = Axis([float(count) for count in sorted(runs)], index * width + 66, (index + 1) * width - 28,
                      is_logarithmic=True)
        up = Axis(ticks_from_zero(max(map(max, runs.values()))), 230, 44)
        panel(drawing, title, across, up, unit)
        for count, values in runs.items():
            for value in values:
                drawing.dot("blue sample", (across.place(count), up.place(value)))
        drawing.curve("", [(across.place(count), up.place(statistics.median(runs[count]))) for count in sorted(runs)])
    return drawing.file(284)


def waterfalls(title: str, charts: dict[str, dict[str, float]]) -> str:
    """A chart for each load, on a scale of its own. A stage's bar begins where the one before it ends."""
    drawing = Drawing()
    names: list[str] = list(dict.fromkeys(name for parts in charts.values() for name in parts))
    heights: dict[str, float] = {name: 54 + 26 * place for place, name in enumerate(names)}
    drawing.text("head", title, (14, 22))
    for name, y in heights.items():
        drawing.line("rule", (14, y - 13), (WIDTH - 14, y - 13))
        drawing.text("", name, (14, y))
    width: float = (WIDTH - 236) / len(charts)
    for index, (heading, parts) in enumerate(charts.items()):
        axis = Axis([0, sum(parts.values())], 236 + index * width, 236 + (index + 1) * width - 84)
        drawing.text("head", heading, (axis.start, 22))
        drawing.line("faint", (axis.start, 41), (axis.start, 41 + 26 * len(names)))
        before: float = 0
        for name, value in parts.items():
            end: float = axis.place(before + value)
            drawing.line("blue bar", (axis.place(before), heights[name]), (end, heights[name]))
            drawing.text("", f"{value:.3f} ms", (end + 6, heights[name]))
            before += value
    return drawing.file(52 + 26 * len(names))


def trials(lanes: dict[str, list[float]], unit: str) -> str:
    """A lane for each kind of trial, with a dot for each value and a bar at the median."""
    drawing = Drawing()
    axis = Axis(ticks_from_zero(max(map(max, lanes.values())), 8), 150, WIDTH - 140)
    bottom: float = 14 + 40 * len(lanes)
    for tick in axis.ticks:
        drawing.line("rule", (axis.place(tick), 14), (axis.place(tick), bottom))
        drawing.text("faint", label(tick), (axis.place(tick), bottom + 12), "middle")
    drawing.text("faint", unit, ((axis.start + axis.end) / 2, bottom + 32), "middle")
    for index, (name, values) in enumerate(lanes.items()):
        y, median = 34 + 40 * index, statistics.median(values)
        drawing.text("head", name, (14, y))
        for place, value in enumerate(values):
            # Five heights, so that equal values don't hide each other.
            drawing.dot("blue sample", (axis.place(value), y + 4.5 * (place % 5 - 2)))
        drawing.line("thick", (axis.place(median), y - 15), (axis.place(median), y + 15))
        drawing.text("", f"median {number(median)}", (axis.end + 20, y))
    return drawing.file(bottom + 50)
