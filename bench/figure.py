"""A figure of many rounds: its median, and how far the rounds lie apart."""
import statistics


def text_of(number):
    if abs(number) >= 100 or isinstance(number, int):
        return f"{number:,.0f}"
    return f"{number:.1f}" if abs(number) >= 10 else f"{number:.2f}"


class Figure:
    def __init__(self, values):
        self.values = list(values)
        self.median = statistics.median(self.values)
        self.min, self.max = min(self.values), max(self.values)

    # Round by round: what slows the machine for a while slows both.
    def __truediv__(self, other):
        return Figure(one / two for one, two in zip(self.values, other.values, strict=True))

    def __sub__(self, other):
        return Figure(one - two for one, two in zip(self.values, other.values, strict=True))

    def __str__(self):
        median, least, greatest = map(text_of, (self.median, self.min, self.max))
        return median if least == greatest else f"{median} ({least}..{greatest})"


def highest(figures):
    return max(figures, key=lambda figure: figure.median)
