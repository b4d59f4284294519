#!/usr/bin/python3
"""Draws the plots of README.md from the numbers in `results`. It needs matplotlib (Debian: python3-matplotlib).

plot                         numbers         written by
convergence.svg, kills.svg   figures.json    `run --json FILE`
detection.svg                detection.csv   `unum-sim sweep detection`
size.svg                     size.json       `size --json FILE`
fleet.svg                    fleet.jsonl     `unum-sim fleet --json`, one line for each size
watchers.svg                 watchers.json   `watchers`
"""

import csv
import dataclasses
import json
import pathlib
from collections.abc import Iterable
from statistics import median, quantiles
from typing import Any, NamedTuple

from matplotlib import pyplot
from matplotlib.axes import Axes
from matplotlib.figure import Figure

RESULTS = pathlib.Path(__file__).resolve().parent / "results"
STYLE: dict[Any, Any] = {
    # With a fixed salt, the same numbers give the same file, byte for byte.
    "svg.hashsalt": "unum",
    "svg.fonttype": "none",
    "font.size": 10,
    "axes.spines.top": False,
    "axes.spines.right": False,
}
# Okabe and Ito's palette, which works for people who cannot tell red from green.
BLUE = "#0072B2"
ORANGE = "#D55E00"
PURPLE = "#CC79A7"
GREY = "#777777"

# The titles of the columns in figures.json, after the size: "20 nodes" and "20 of Serf".
UNUM_COLUMNS = "nodes"
SERF_COLUMNS = "of Serf"


@dataclasses.dataclass(frozen=True)
class Line:
    label: str
    format: str  # The marker and the line style, in matplotlib's notation.
    colour: str

    def draw(self, axes: Axes, values_by_size: dict[int, float]) -> None:
        sizes = sorted(values_by_size)
        values = [values_by_size[size] for size in sizes]
        axes.plot(sizes, values, self.format, color=self.colour, label=self.label)


UNUM_LINE = Line("Unum", "o-", BLUE)
SERF_LINE = Line("Serf", "s-", ORANGE)


class Point(NamedTuple):
    x: float
    y: float


def percentile(values: list[float], share: float) -> float:
    return quantiles(values, n=100, method="inclusive")[round(share * 100) - 1]


def read_json(name: str) -> Any:
    return json.loads((RESULTS / name).read_bytes())


def read_lines(name: str) -> list[str]:
    return (RESULTS / name).read_text().splitlines()


def times_by_size(columns: str, row: str) -> dict[int, list[float]]:
    """The samples in one row of figures.json, in ascending order of cluster size."""
    times = {}
    for title, rows in read_json("figures.json").items():
        size, _, suffix = title.partition(" ")
        if suffix == columns and row in rows:
            times[int(size)] = rows[row]
    return dict(sorted(times.items()))


def set_size_ticks(axes: Axes, sizes: Iterable[int]) -> None:
    ticks = list(sizes)
    axes.set_xticks(ticks, [f"{tick:,}" for tick in ticks])


def set_value_ticks(axes: Axes, ticks: list[float]) -> None:
    axes.set_yticks(ticks, [str(tick) for tick in ticks])


def add_grid(axes: Axes) -> None:
    axes.minorticks_off()
    axes.grid(alpha=0.3)


def add_grid_and_legend(axes: Axes) -> None:
    add_grid(axes)
    axes.legend(frameon=False, loc="center left", bbox_to_anchor=(1, 0.5))


def save(figure: Figure, name: str) -> None:
    figure.tight_layout()
    figure.savefig(RESULTS / name, metadata={"Date": None})
    pyplot.close(figure)


def plot_convergence() -> None:
    unum = times_by_size(UNUM_COLUMNS, "/set to visible on all")
    serf = times_by_size(SERF_COLUMNS, "event on all")
    unum_tails = {size: percentile(times, 0.99) for size, times in unum.items()}
    unum_medians = {size: median(times) for size, times in unum.items()}
    serf_medians = {size: median(times) for size, times in serf.items()}

    figure, axes = pyplot.subplots(figsize=(8, 4))
    Line("Unum, 99 %", "o-", BLUE).draw(axes, unum_tails)
    Line("Unum, median", "o--", BLUE).draw(axes, unum_medians)
    if serf:
        Line("Serf, an event, median", "s-", ORANGE).draw(axes, serf_medians)
    axes.set(
        xscale="log",
        yscale="log",
        xlabel="nodes, real processes on two cores",
        ylabel="milliseconds",
        title="From a write to the last node that shows it",
    )
    set_size_ticks(axes, unum.keys())
    add_grid_and_legend(axes)
    save(figure, "convergence.svg")


def draw_kill_times(axes: Axes, columns: str, line: Line) -> None:
    """Draws the medians, with error bars up to the worst times."""
    samples = times_by_size(columns, "kill -9 to dead on all")
    sizes = list(samples)
    medians = [median(times) for times in samples.values()]
    below = [0.0] * len(sizes)
    above = [max(times) - median(times) for times in samples.values()]
    axes.errorbar(sizes, medians, yerr=[below, above], fmt=line.format, capsize=4, color=line.colour, label=line.label)


def plot_kills() -> None:
    figure, axes = pyplot.subplots(figsize=(8, 4))
    draw_kill_times(axes, SERF_COLUMNS, SERF_LINE)
    draw_kill_times(axes, UNUM_COLUMNS, UNUM_LINE)
    axes.set(
        xscale="log",
        yscale="log",
        xlabel="nodes, real processes on two cores",
        ylabel="seconds",
        title="From a kill to its death on all lists: median and worst",
    )
    set_size_ticks(axes, [5, 20, 50])
    set_value_ticks(axes, [0.1, 1, 10])
    add_grid_and_legend(axes)
    save(figure, "kills.svg")


def detection_point(row: dict[str, str]) -> Point:
    return Point(x=float(row["detection_99_s"]), y=float(row["false_suspicions_per_node_hour"]))


def label_offset(row: dict[str, str]) -> Point:
    """Where a label goes, relative to its point. The exceptions keep labels from overlapping."""
    if row["setting"] != "suspicion-minimum":
        return Point(5, 5)
    if row["ms"] in ("200", "700"):
        return Point(-30, -12)
    return Point(0, -12)


def draw_setting(axes: Axes, setting: str, colour: str, rows: list[dict[str, str]], defaults: Point) -> None:
    """Draws a labelled point for each value of the setting, and a line through them and the defaults."""
    points = [detection_point(row) for row in rows]
    points = sorted([*points, defaults])
    xs = [point.x for point in points]
    ys = [point.y for point in points]
    axes.plot(xs, ys, "o-", color=colour, alpha=0.8, label=setting.replace("-", " "))
    for row in rows:
        label = "off" if setting == "pings-in-order" else f"{row['ms']} ms"
        offset = label_offset(row)
        axes.annotate(label, detection_point(row), xytext=offset, textcoords="offset points", fontsize=8, color=colour)


def plot_detection() -> None:
    default_row, *rows = csv.DictReader(read_lines("detection.csv"))
    defaults = detection_point(default_row)
    # The other settings, such as the suspicion's maximum, are left out: all their points lie on the defaults.
    colours = {"period": BLUE, "suspicion-minimum": ORANGE, "ping-spacing": GREY, "pings-in-order": PURPLE}

    figure, axes = pyplot.subplots(figsize=(8, 4.5))
    for setting, colour in colours.items():
        setting_rows = [row for row in rows if row["setting"] == setting]
        draw_setting(axes, setting, colour, setting_rows, defaults)
    axes.plot(defaults.x, defaults.y, "*", color="black", markersize=14, label="the defaults")
    axes.set(
        xlabel="seconds from a crash to its death on all lists, 99 %",
        yscale="log",
        ylabel="false suspicions per node-hour at 20 % loss",
        title="Detection against false alarms, one setting at a time (simulated, n = 20)",
    )
    set_value_ticks(axes, [30, 50, 100, 200])
    add_grid_and_legend(axes)
    save(figure, "detection.svg")


def costs_per_node(stages_by_size: dict[str, Any], stage: str, name: str) -> dict[int, float]:
    costs = {}
    for size, stages in stages_by_size.items():
        if stage not in stages:
            continue
        cost = stages[stage][name]
        if stage == "meet":  # This stage reports totals for the whole cluster.
            cost /= int(size)
        costs[int(size)] = cost
    return costs


def draw_size_panel(axes: Axes, title: str, stage: str, name: str) -> None:
    results = read_json("size.json")
    unum = results["Unum"]
    serf = results.get("Serf", {})
    UNUM_LINE.draw(axes, costs_per_node(unum, stage, name))
    if serf:
        SERF_LINE.draw(axes, costs_per_node(serf, stage, name))
    axes.set(xscale="log", title=title, ylim=(0, None))
    set_size_ticks(axes, [int(size) for size in unum])
    add_grid(axes)


def plot_size() -> None:
    figure, panels = pyplot.subplots(nrows=2, ncols=2, figsize=(8, 5.5), sharex=True)
    draw_size_panel(panels[0, 0], "packets to meet", stage="meet", name="packets")
    draw_size_panel(panels[0, 1], "processor seconds to start and meet", stage="meet", name="processor")
    draw_size_panel(panels[1, 0], "idle: packets a second", stage="idle", name="packets a second")
    draw_size_panel(panels[1, 1], "idle: % of a core", stage="idle", name="percent of a core")
    panels[0, 0].legend(frameon=False)
    figure.supxlabel("for each node, over the number of real processes on two cores", fontsize=10)
    save(figure, "size.svg")


def plot_fleet() -> None:
    runs = [json.loads(line) for line in read_lines("fleet.jsonl")]
    # The partition is left out, because it is simulated with 1,000 nodes at most.
    lines = {
        "tenth": Line("a tenth is killed", "v-", GREY),
        "start": Line("all start", "s-", PURPLE),
        "kill": Line("one is killed", "^-", ORANGE),
        "join": Line("one joins", "d--", BLUE),
        "write": Line("one write", "o-", BLUE),
    }

    figure, axes = pyplot.subplots(figsize=(8, 4))
    for situation, line in lines.items():
        seconds_by_size = {run["nodes"]: run["situations"][situation]["seconds"] for run in runs}
        line.draw(axes, seconds_by_size)
    axes.set(
        xscale="log",
        yscale="log",
        xlabel="simulated nodes",
        ylabel="seconds",
        title="Until all nodes agree (simulated)",
    )
    set_size_ticks(axes, [run["nodes"] for run in runs])
    set_value_ticks(axes, [0.001, 0.01, 0.1, 1, 10])
    add_grid_and_legend(axes)
    save(figure, "fleet.svg")


def plot_watchers() -> None:
    results = read_json("watchers.json")
    labels_by_server = {
        "bare": "bare C",
        "redis": "Redis",
        "nchan": "nchan",
        "nats": "NATS",
        "streams": "Unum, streams",
        "polls": "Unum, long polls",
    }
    labels = list(labels_by_server.values())
    colours = [BLUE if label.startswith("Unum") else GREY for label in labels]
    names = ["processor µs a delivery", "ms until the last has it", "ms for the slowest read", "own KiB each"]

    figure, panels = pyplot.subplots(nrows=2, ncols=2, figsize=(8, 5), sharey=True)
    for axes, name in zip(panels.flat, names):
        values = [results[server][name] for server in labels_by_server]
        bars = axes.barh(labels, values, color=colours)
        axes.bar_label(bars, fmt="%.1f", padding=3)
        axes.set(title=name, xmargin=0.2)
    panels[0, 0].invert_yaxis()
    figure.supxlabel(f"one write to {results['watchers']:,} watchers of one server; less is better", fontsize=10)
    save(figure, "watchers.svg")


def main() -> None:
    pyplot.switch_backend("svg")
    pyplot.rcParams.update(STYLE)
    plot_convergence()
    plot_kills()
    plot_detection()
    plot_size()
    plot_fleet()
    plot_watchers()


if __name__ == "__main__":
    main()
