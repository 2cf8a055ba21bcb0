"""The table and the chart of a run's results."""
from html import escape
from statistics import median
from bench_lib import middle
from rows import ROWS


def table(results):
    print("%(conns)d connections, %(rounds)d rounds. Medians (range); ratios are taken within each round.\n" % results)
    print("| Row | Server | Cost | pushd ÷ this server |\n|---|---|--:|--:|")
    for row, arms in results["rows"].items():
        title, ours = "%s: %s" % (ROWS[row].title, ROWS[row].unit), arms.get("pushd")
        for name, values in arms.items():
            ratio = middle([a / b for a, b in zip(ours, values)]) if ours and values and name != "pushd" else ""
            print("| %s | %s | %s | %s |" % (title, name, middle(values) if values else "failed", ratio))
            title = ""
    if results["missing"]: print("\nNot installed, and left out: %s." % ", ".join(results["missing"]))


def chart(results):
    """An SVG with a panel for each row: bars for the medians, lines for the ranges."""
    rows = [(ROWS[row], {name: v for name, v in arms.items() if v}) for row, arms in results["rows"].items() if any(arms.values())]
    height = 56 + 20 * max((len(arms) for _, arms in rows), default=0)
    parts = ['<text x="12" y="22">%(conns)d connections. Median and range of %(rounds)d rounds; shorter is better.</text>' % results]
    for i, (row, arms) in enumerate(rows):
        x, y, scale = 12 + i % 3 * 320, 52 + i // 3 * height, 160 / max(map(max, arms.values()))
        parts.append(f'<text x="{x}" y="{y}" font-weight="bold">{row.title}</text><text x="{x}" y="{y + 15}" fill="#666">{row.unit}</text>')
        for k, (name, values) in enumerate(sorted(arms.items(), key=lambda arm: median(arm[1]))):
            top, left, colour = y + 24 + 20 * k, x + 80, {"pushd": "#1f6feb", "other": "#8fb8f5", "floor": "#ddd"}.get(name, "#aaa")
            parts.append(f'<text x="{x}" y="{top + 11}">{escape(name)}</text>'
                         f'<rect x="{left}" y="{top}" width="{median(values) * scale:.1f}" height="14" fill="{colour}"/>'
                         f'<path d="M{left + min(values) * scale:.1f} {top + 7}H{left + max(values) * scale:.1f}" stroke="#222"/>'
                         f'<text x="{left + max(values) * scale + 5:.1f}" y="{top + 11}">{median(values):.2f}</text>')
    return ('<svg xmlns="http://www.w3.org/2000/svg" width="972" height="%d" font-family="sans-serif" font-size="12">\n'
            '<rect width="100%%" height="100%%" fill="#fff"/>\n%s\n</svg>\n' % (40 + (len(rows) + 2) // 3 * height, "\n".join(parts)))
