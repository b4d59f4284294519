#!/usr/bin/python3
"""Draws the pictures of README.md from the numbers in `results`: `plot.py` (Debian: python3-matplotlib).

convergence.svg and kills.svg come from figures.json (`run --json FILE`), detection.svg from detection.csv, which
the simulation writes, size.svg from size.json (`size --json FILE`), and fleet.svg from fleet.jsonl, which has a line
of `unum-sim fleet --json` for each size. watchers.svg comes from watchers.json, which `watchers` writes.
People who cannot tell red from green can tell these colours apart (Okabe and Ito's palette).
"""

import csv
import json
import os
import statistics

import matplotlib

matplotlib.use("svg")
# The same numbers give the same file, byte for byte, so a picture changes only if a figure does.
matplotlib.rcParams.update(
    {
        "svg.hashsalt": "unum",
        "svg.fonttype": "none",
        "font.size": 10,
        "axes.spines.top": False,
        "axes.spines.right": False,
    }
)
from matplotlib import pyplot  # noqa: E402 (the kind of output is chosen first)

RESULTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "results")
BLUE, ORANGE, PURPLE, GREY = "#0072B2", "#D55E00", "#CC79A7", "#777777"


def percentile(values, share):
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]


def by_size(figures, title, name):
    """The numbers of one figure, by number of nodes."""
    found = {}
    for column, values in figures.items():
        words = column.split(" ", 1)
        if words[0].isdigit() and words[1] == title and name in values:
            found[int(words[0])] = values[name]
    return dict(sorted(found.items()))


def save(figure, name):
    figure.tight_layout()
    figure.savefig(os.path.join(RESULTS, name), metadata={"Date": None})
    pyplot.close(figure)


def convergence():
    with open(os.path.join(RESULTS, "figures.json")) as file:
        figures = json.load(file)
    figure, axes = pyplot.subplots(figsize=(8, 4))
    unum = by_size(figures, "nodes", "/set to visible on all")
    axes.plot(list(unum), [percentile(times, 0.99) for times in unum.values()], "o-", color=BLUE, label="Unum, 99 %")
    axes.plot(
        list(unum), [statistics.median(times) for times in unum.values()], "o--", color=BLUE, label="Unum, median"
    )
    serf = by_size(figures, "of Serf", "event on all")
    if serf:
        axes.plot(
            list(serf),
            [statistics.median(times) for times in serf.values()],
            "s-",
            color=ORANGE,
            label="Serf, an event, median",
        )
    axes.set(
        xscale="log",
        yscale="log",
        xlabel="nodes, real processes on two cores",
        ylabel="milliseconds",
        title="From a write to the last node that shows it",
    )
    ticks = list(unum)
    axes.set_xticks(ticks, [str(tick) for tick in ticks])
    axes.minorticks_off()
    axes.legend(frameon=False, loc="center left", bbox_to_anchor=(1, 0.5))
    axes.grid(alpha=0.3)
    save(figure, "convergence.svg")


def kills():
    """From `kill -9` to the last list that says dead: the median, and up to the worst."""
    with open(os.path.join(RESULTS, "figures.json")) as file:
        figures = json.load(file)
    figure, axes = pyplot.subplots(figsize=(8, 4))
    for title, marker, colour, label in [("of Serf", "s-", ORANGE, "Serf"), ("nodes", "o-", BLUE, "Unum")]:
        times = by_size(figures, title, "kill -9 to dead on all")
        middles = [statistics.median(values) for values in times.values()]
        reach = [[0] * len(middles), [max(values) - middle for values, middle in zip(times.values(), middles)]]
        axes.errorbar(list(times), middles, yerr=reach, fmt=marker, capsize=4, color=colour, label=label)
    sizes = [5, 20, 50]
    axes.set(
        xscale="log",
        yscale="log",
        xlabel="nodes, real processes on two cores",
        ylabel="seconds",
        title="From a kill to its death on all lists: median and worst",
    )
    axes.set_xticks(sizes, [str(size) for size in sizes])
    axes.set_yticks([0.1, 1, 10], ["0.1", "1", "10"])
    axes.minorticks_off()
    axes.legend(frameon=False, loc="center left", bbox_to_anchor=(1, 0.5))
    axes.grid(alpha=0.3)
    save(figure, "kills.svg")


def detection():
    """One point for each value of a setting; a line joins those of one setting, through the defaults."""
    with open(os.path.join(RESULTS, "detection.csv")) as file:
        rows = list(csv.DictReader(file))
    figure, axes = pyplot.subplots(figsize=(8, 4.5))
    place = lambda row: (float(row["detection_99_s"]), float(row["false_suspicions_per_node_hour"]))
    defaults = place(rows[0])
    # Settings that change nothing here, such as the suspicion's maximum, would all lie on the defaults.
    styles = {"period": BLUE, "suspicion-minimum": ORANGE, "ping-spacing": GREY, "pings-in-order": PURPLE}
    for setting, colour in styles.items():
        own = [row for row in rows if row["setting"] == setting]
        points = sorted([place(row) for row in own] + [defaults])
        axes.plot(*zip(*points), "o-", color=colour, alpha=0.8, label=setting.replace("-", " "))
        for row in own:
            text = "off" if setting == "pings-in-order" else f"{row['ms']} ms"
            offset = (5, 5) if colour != ORANGE else (-30, -12) if row["ms"] in ("200", "700") else (0, -12)
            axes.annotate(text, place(row), xytext=offset, textcoords="offset points", fontsize=8, color=colour)
    axes.plot(*defaults, "*", color="black", markersize=14, label="the defaults")
    axes.set(
        xlabel="seconds from a crash to its death on all lists, 99 %",
        yscale="log",
        ylabel="false suspicions per node-hour at 20 % loss",
        title="Detection against false alarms, one setting at a time (simulated, n = 20)",
    )
    axes.set_yticks([30, 50, 100, 200], ["30", "50", "100", "200"])
    axes.minorticks_off()
    axes.legend(frameon=False, loc="center left", bbox_to_anchor=(1, 0.5))
    axes.grid(alpha=0.3)
    save(figure, "detection.svg")


def size():
    """What each node spends to meet the others, and then while it is idle."""
    with open(os.path.join(RESULTS, "size.json")) as file:
        figures = json.load(file)
    figure, grid = pyplot.subplots(2, 2, figsize=(8, 5.5), sharex=True)
    panels = [
        ("meet", "packets", "packets to meet"),
        ("meet", "processor", "processor seconds to start and meet"),
        ("idle", "packets a second", "idle: packets a second"),
        ("idle", "percent of a core", "idle: % of a core"),
    ]
    for axes, (stage, name, title) in zip(grid.flat, panels):
        for system, marker, colour in [("Unum", "o-", BLUE), ("Serf", "s-", ORANGE)]:
            points = {
                int(nodes): stages[stage][name] / (int(nodes) if stage == "meet" else 1)
                for nodes, stages in sorted(figures.get(system, {}).items(), key=lambda item: int(item[0]))
                if stage in stages
            }
            axes.plot(list(points), list(points.values()), marker, color=colour, label=system)
        ticks = [int(nodes) for nodes in figures["Unum"]]
        axes.set(xscale="log", title=title, ylim=(0, None))
        axes.set_xticks(ticks, [str(tick) for tick in ticks])
        axes.minorticks_off()
        axes.grid(alpha=0.3)
    grid[0, 0].legend(frameon=False)
    figure.supxlabel("for each node, over the number of real processes on two cores", fontsize=10)
    save(figure, "size.svg")


def fleet():
    """How long it takes until all nodes agree again. The partition is left out, because it has 1,000 nodes at most."""
    with open(os.path.join(RESULTS, "fleet.jsonl")) as file:
        runs = [json.loads(line) for line in file]
    figure, axes = pyplot.subplots(figsize=(8, 4))
    sizes = [run["nodes"] for run in runs]
    for situation, marker, colour, label in [
        ("tenth", "v-", GREY, "a tenth is killed"),
        ("start", "s-", PURPLE, "all start"),
        ("kill", "^-", ORANGE, "one is killed"),
        ("join", "d--", BLUE, "one joins"),
        ("write", "o-", BLUE, "one write"),
    ]:
        axes.plot(sizes, [run["situations"][situation]["seconds"] for run in runs], marker, color=colour, label=label)
    axes.set(
        xscale="log",
        yscale="log",
        xlabel="simulated nodes",
        ylabel="seconds",
        title="Until all nodes agree (simulated)",
    )
    axes.set_xticks(sizes, [f"{size:,}" for size in sizes])
    axes.set_yticks([0.001, 0.01, 0.1, 1, 10], ["0.001", "0.01", "0.1", "1", "10"])
    axes.minorticks_off()
    axes.legend(frameon=False, loc="center left", bbox_to_anchor=(1, 0.5))
    axes.grid(alpha=0.3)
    save(figure, "fleet.svg")


def watchers():
    """One write to many subscribers of one server, beside the peers."""
    with open(os.path.join(RESULTS, "watchers.json"), encoding="utf-8") as file:
        figures = json.load(file)
    servers = {
        "bare": "bare C",
        "redis": "Redis",
        "nchan": "nchan",
        "nats": "NATS",
        "streams": "Unum, streams",
        "polls": "Unum, long polls",
    }
    colours = [BLUE if label.startswith("Unum") else GREY for label in servers.values()]
    figure, grid = pyplot.subplots(2, 2, figsize=(8, 5), sharey=True)
    for axes, name in zip(
        grid.flat, ["processor µs a delivery", "ms until the last has it", "ms for the slowest read", "own KiB each"]
    ):
        bars = axes.barh(list(servers.values()), [figures[server][name] for server in servers], color=colours)
        axes.bar_label(bars, fmt="%.1f", padding=3)
        axes.set(title=name, xmargin=0.2)
    grid[0, 0].invert_yaxis()
    figure.supxlabel(f"one write to {figures['watchers']:,} watchers of one server; less is better", fontsize=10)
    save(figure, "watchers.svg")


if __name__ == "__main__":
    convergence()
    kills()
    detection()
    size()
    fleet()
    watchers()
