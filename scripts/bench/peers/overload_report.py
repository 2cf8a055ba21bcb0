"""The table and the chart of an overload run. The results are rows by workload and server."""
from math import log10

TITLES = {"publish": "Publishes", "stored": "Stored messages", "tls": "TLS reconnects"}
COLOURS = {"pushd": "#1f6feb", "other": "#8fb8f5", "nats-server": "#888"}
COLUMNS = {"times": "Load", "peak": "Peak/s", "offered": "Offered/s", "useful": "Useful/s", "share": "Of peak, %", "p99": "p99, ms",
           "refused": "Refused/s", "refused_p50": "Refusal p50, ms", "refused_p99": "Refusal p99, ms",
           "failed": "Failed/s", "unsent": "Unsent/s", "quiet": "Quiet p99, ms", "quiet_failed": "Quiet failures", "pushctl": "pushctl, s",
           "lost": "Lost on links", "recovery": "Recovery, s", "resident": "Resident MiB", "generator": "Generator, cores", "problems": "Reported"}
WIDTH, HEIGHT = 240, 130  # of a panel


def line(workload, name, row):
    row = dict(row, share=100 * row["useful"] / row["peak"])
    cell = lambda v: "-" if v is None else v if isinstance(v, str) else "%.0f" % v if v >= 10 else "%.2g" % v
    return "| %s | %s | %s |" % (workload, name, " | ".join(cell(row[key]) for key in COLUMNS))


def table(results):
    print("| Workload | Server | %s |\n|---|---|%s" % (" | ".join(COLUMNS.values()), "--:|" * len(COLUMNS)))
    for workload, arms in results.items():
        for name, rows in arms.items():
            for row in rows: print(line(workload, name, row))


def round_up(value):
    unit = 10 ** int(log10(max(value, 10)))
    return next(unit * n for n in (1, 1.2, 1.6, 2, 3, 4, 6, 8, 10) if unit * n >= value)


def panel(title, arms, key):
    """One line for each server, over a logarithmic axis of the load."""
    lines = {name: [(row["times"], row[key]) for row in rows if row[key] is not None] for name, rows in arms.items()}
    points = sum(lines.values(), [])
    if not points: return
    loads, top = sorted({t for t, _ in points}), round_up(max(v for _, v in points))
    x = lambda t: round(WIDTH * log10(t / loads[0]) / (log10(loads[-1] / loads[0]) or 1), 1)
    y = lambda v: round(HEIGHT * (1 - v / top), 1)
    yield f'<text y="-12" font-weight="bold">{title}</text>'
    for v in 0, top / 2, top: yield f'<path d="M0 {y(v)}H{WIDTH}" stroke="#ddd"/><text x="-8" y="{y(v) + 4}" text-anchor="end">{v:,.0f}</text>'
    for t in loads: yield f'<text x="{x(t)}" y="{HEIGHT + 17}" text-anchor="middle">{t:g}×</text>'
    for name, line in lines.items():
        yield '<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>' % (" ".join(f"{x(t)},{y(v)}" for t, v in line), COLOURS[name])
        for t, v in line: yield f'<circle cx="{x(t)}" cy="{y(v)}" r="3" fill="{COLOURS[name]}"/>'


def chart(results):
    names = dict.fromkeys(name for arms in results.values() for name in arms)
    legend = "".join(f'<tspan dx="16" fill="{COLOURS[name]}" font-weight="bold">— {name}</tspan>' for name in names)
    parts = [f'<text x="12" y="22">Offered load, as a multiple of the peak rate of each server.{legend}</text>']
    for i, (workload, arms) in enumerate(results.items()):
        for k, (key, unit) in enumerate((("useful", "useful per second"), ("p99", "p99 in ms"))):
            parts += [f'<g transform="translate({64 + 320 * i} {66 + 195 * k})">', *panel(f"{TITLES[workload]}: {unit}", arms, key), "</g>"]
    return ('<svg xmlns="http://www.w3.org/2000/svg" width="972" height="425" font-family="sans-serif" font-size="12">\n'
            '<rect width="100%%" height="100%%" fill="#fff"/>\n%s\n</svg>\n' % "\n".join(parts))
