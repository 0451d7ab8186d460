"""What was measured: Markdown in latest.md, flat figures in latest.json."""
import json
import textwrap

from figure import Figure, text_of


def markdown(header, rows):
    lines = [[text_of(cell) if isinstance(cell, (int, float)) else str(cell) for cell in row]
             for row in [header, *rows]]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    lines.insert(1, ["-" * width for width in widths])
    return "\n".join("| " + " | ".join(map(str.ljust, line, widths)) + " |" for line in lines)


class Report:
    def __init__(self, folder):
        folder.mkdir(parents=True, exist_ok=True)
        self.folder, self.figures, self.paragraphs = folder, {}, []

    def note(self, key, figure):
        """Returns the figure, for a table."""
        if isinstance(figure, Figure):
            self.figures |= {key: figure.median, f"{key}.min": figure.min, f"{key}.max": figure.max}
        else:
            self.figures[key] = figure
        return figure

    def say(self, paragraph):
        self.paragraphs.append(paragraph)

    def table(self, title, header, rows, remark=""):
        self.say(f"### {title}")
        self.say(markdown(header, rows))
        if remark:
            self.say(textwrap.fill(remark, 110))

    def save(self):
        figures = {key: round(value, 4) for key, value in sorted(self.figures.items())}
        (self.folder / "latest.json").write_text(json.dumps(figures, indent=2) + "\n")
        (self.folder / "latest.md").write_text("\n\n".join(self.paragraphs) + "\n", encoding="utf-8")
