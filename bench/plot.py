#!/usr/bin/env python3
"""Pictures, by matplotlib. Each shows medians, and a whisker from the least to the greatest round.

`bench/plot.py build/bench/latest.json docs/pictures/cost.svg` redraws the manual's plot."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import"
import json
import sys
from pathlib import Path
from typing import Any

from variants import TITLES

COLORS = {"floor": "#8c959f", "fence": "#0072b2", "for_update": "#d55e00", "cte": "#e69f00",
          "plpgsql": "#009e73", "sql": "#e69f00", "sqlite": "#009e73"}
LABELS = {"cpu_us": "µs of server CPU per append", "rate": "appends per second"}
# Its own background keeps a picture legible on light and dark pages. With a fixed salt, the same
# figures give the same file.
STYLE: Any = {"savefig.facecolor": "#f6f8fa", "axes.facecolor": "#f6f8fa", "axes.spines.top": False,
              "axes.spines.right": False, "legend.frameon": False, "svg.hashsalt": "fence",
              "figure.constrained_layout.w_pad": 0.15, "figure.constrained_layout.h_pad": 0.1}
# The cases of the part sql_edition, each with its baseline.
CALLS = {"Append to a log\n(against INSERT)": ("append", "floor"),
         "Assert and INSERT\n(against INSERT in a block)": ("protect", "floor"),
         "Assert and UPDATE\n(against FOR UPDATE)": ("update", "locked"),
         "Acquire and release\n(against a lease table)": ("acquire", "table"),
         "Renew\n(against a lease table)": ("renew", "table")}

Panel = tuple[str, str, str, dict[int, dict[str, Any]]]
Series = dict[tuple[str, str], list[str]]  # by legend and color: the figure of each group of bars


def canvas(width: float, height: float, rows: int, columns: int, **options: Any) -> Any:
    import matplotlib.figure  # only a run that draws needs it
    matplotlib.rcParams.update(STYLE)
    picture = matplotlib.figure.Figure(figsize=(width, height), layout="constrained")
    return picture, picture.subplots(rows, columns, squeeze=False, **options).flat


def panel(title: str, across: str, what: str, points: dict[int, dict[str, Any]]) -> Panel:
    """points: {x: what rounds.compare returned}. They stand at equal distances."""
    return title, across, what, points


def draw(path: Path, panels: list[Panel], columns: int) -> None:
    rows = len(panels) // columns
    picture, places = canvas(12, 4.2 * rows, rows, columns)
    for axes, (title, across, what, points) in zip(places, panels):
        names = list(next(iter(points.values())))
        for place, name in enumerate(names):
            aside = 0.03 * (place - (len(names) - 1) / 2)  # or one whisker hides the other
            found = [getattr(one[name], what) for one in points.values()]
            axes.errorbar([i + aside for i in range(len(found))], [one.median for one in found],
                          [[one.median - one.min for one in found],
                           [one.max - one.median for one in found]],
                          marker="o", color=COLORS[name], label=TITLES[name].strip("*"))
        axes.set_xticks(range(len(points)), [f"{x:,}" for x in points])
        axes.set(title=title, xlabel=across, ylabel=LABELS[what], ylim=(0, None))
        axes.legend()
    picture.savefig(path)


def draw_bars(axes: Any, figures: dict[str, float], groups: list[str], series: Series,
              digits: int) -> None:
    for place, ((legend, color), keys) in enumerate(series.items()):
        medians = [figures[key] for key in keys]
        spread = [[abs(figures[f"{key}.{end}"] - figures[key]) for key in keys]
                  for end in ("min", "max")]
        rows = [i + 0.27 * (place - 1) for i in range(len(keys))]
        axes.barh(rows, medians, 0.25, xerr=spread, color=COLORS[color], label=legend,
                  error_kw={"elinewidth": 0.8})
        # Before the bar. After it, a number would cover the whisker or seem to mark its end.
        for row, median in zip(rows, medians):
            axes.annotate(f"{median:,.{digits}f}", (0, row), (-4, 0), textcoords="offset points",
                          ha="right", va="center", fontsize=9)
    axes.set_yticks(range(len(groups)), groups)
    axes.tick_params(axis="y", length=0, pad=42)
    axes.invert_yaxis()
    axes.margins(x=0.02, y=0.02)
    axes.legend(loc="lower center", bbox_to_anchor=(0.5, 0.98), ncols=3)


def costs(figures: dict[str, float]) -> list[tuple[str, list[str], Series, int]]:
    """The panels of the cost by implementation, for the parts that have run."""
    editions = [("plain SQL", "floor", ""), ("extension", "fence", "fence"),
                ("SQL edition", "sql", "sql")]
    calls = {(legend, color): [f"sql_edition.{case}.{name or baseline}.cpu_us"
                               for case, baseline in CALLS.values()]
             for legend, color, name in editions}
    statements = ["INSERT", "UPDATE"]
    bulk = {(legend, color): [f"bulk.{name}.{one.lower()}.over_plain" for one in statements]
            for legend, color, name in [("extension", "fence", "extension"),
                                        ("SQL edition", "sql", "sql"),
                                        ("SQLite", "sqlite", "sqlite")]}
    panels = [("Server CPU in µs on PostgreSQL, with flush", list(CALLS), calls, 0),
              ("CPU of a bulk statement, relative to an unprotected table", statements, bulk, 1)]
    return [one for one in panels
            if all(key in figures for keys in one[2].values() for key in keys)]


def draw_costs(path: Path, figures: dict[str, float]) -> bool:
    """Returns whether the run had anything to draw."""
    if not (panels := costs(figures)):
        return False
    heights = [len(groups) for _, groups, _, _ in panels]
    picture, places = canvas(8, 0.7 * sum(heights) + 1.2 * len(panels), len(panels), 1,
                             height_ratios=heights)
    for axes, (title, groups, series, digits) in zip(places, panels):
        draw_bars(axes, figures, groups, series, digits)
        axes.set_title(title, fontsize=11, fontweight="bold", pad=24)
    picture.supxlabel("Shorter is better. A bar and its number are the median,"
                      " and its line spans all rounds.", fontsize=9)
    picture.savefig(path, metadata={"Date": None, "Creator": None})
    return True


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: bench/plot.py LATEST.json PICTURE.svg")
    if not draw_costs(Path(sys.argv[2]), json.loads(Path(sys.argv[1]).read_text())):
        sys.exit("plot: these figures have neither the part sql_edition nor all of bulk")
