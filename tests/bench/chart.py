"""Draws the benchmark's table as an SVG chart: how many times as fast as another column Quipu is in each row."""

import statistics
from xml.sax.saxutils import escape

# The figure that stands for a row, and the power that makes a higher ratio the better one.
FIGURES = {"MB/s": 1, "requests/s": 1, "p50 ms": -1}

WIDTH = 860
LABEL_WIDTH = 400
BAR_WIDTH = 400
ROW_HEIGHT = 24
TOP = 44


def ratios(table, other):
    """Yields each title with the ratios of all turns."""
    for title, figures in table.items():
        figure = next((name for name in FIGURES if other in figures.get(name, {})), None)
        if figure:
            turns = zip(figures[figure]["quipu"], figures[figure][other], strict=False)
            yield title, [(ours / theirs) ** FIGURES[figure] for ours, theirs in turns]


def text(x, y, words, attributes=""):
    return f'<text x="{x:.0f}" y="{y}" {attributes}>{escape(words)}</text>'


def draw(table, other):
    rows = list(ratios(table, other))
    scale = BAR_WIDTH / max(1, *(max(turns) for _, turns in rows))
    height = TOP + ROW_HEIGHT * len(rows) + 28
    heading = f'The speed of Quipu divided by that of "{other}": median, and range of the turns'

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="13">',
        f'<rect width="{WIDTH}" height="{height}" fill="white"/>',
        text(16, 26, heading, 'font-weight="bold"'),
    ]

    for index, (title, turns) in enumerate(rows):
        y = TOP + ROW_HEIGHT * index
        median = statistics.median(turns)
        least, most = (LABEL_WIDTH + scale * ratio for ratio in (min(turns), max(turns)))
        color = "#3b82c4" if median >= 1 else "#e0913c"

        parts += [
            text(LABEL_WIDTH - 8, y + 13, title, 'text-anchor="end"'),
            f'<rect x="{LABEL_WIDTH}" y="{y}" width="{scale * median:.0f}" height="17" fill="{color}"/>',
            f'<path d="M{least:.0f} {y + 8.5}H{most:.0f}" stroke="#222"/>',
            text(most + 6, y + 13, f"{median:.2f}"),
        ]

    level = LABEL_WIDTH + scale
    parts += [
        f'<path d="M{level:.0f} {TOP - 6}V{height - 26}" stroke="#222" stroke-dasharray="3 3"/>',
        text(level, height - 10, "as fast", 'text-anchor="middle"'),
        "</svg>",
    ]
    return "\n".join(parts) + "\n"
