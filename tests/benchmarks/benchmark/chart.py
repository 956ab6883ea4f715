"""A bar chart as SVG."""

import statistics
from html import escape

WIDTH_PX, LABEL_PX, BAR_PX, ROW_PX = 720, 150, 470, 22


def text(x: float, y: float, content: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {style}>{escape(content)}</text>'


def bars(title: str, panels: dict[str, dict[str, list[float]]]) -> str:
    """Each panel has its own scale, and a bar for each system that was measured. The first system stands out."""
    y, parts = 28, [text(16, 28, title, 'font-size="16"')]
    for heading, rounds in panels.items():
        y += ROW_PX + 12
        parts.append(text(16, y, heading, 'font-weight="bold"'))
        measured = {name: values for name, values in rounds.items() if values}
        scale = BAR_PX / max(map(max, measured.values()))
        for number, (name, values) in enumerate(measured.items()):
            y += ROW_PX
            median, color = statistics.median(values), "#c4cad3" if number else "#5b9bea"
            low, high = (LABEL_PX + scale * bound(values) for bound in (min, max))
            parts += [
                text(LABEL_PX - 10, y, name, 'text-anchor="end"'),
                f'<rect x="{LABEL_PX}" y="{y - 13}" width="{scale * median:.0f}" height="16" fill="{color}"/>',
                f'<path d="M{low:.0f} {y - 5}H{high:.0f}" stroke="#1f2328"/>',
                text(WIDTH_PX - 16, y, f"{float(f'{median:.3g}'):,.0f}", 'text-anchor="end"'),
            ]
    size = f'width="{WIDTH_PX}" height="{y + ROW_PX}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#1f2328">'
    return "\n".join([head, f'<rect {size} fill="#fff"/>', *parts, "</svg>\n"])
