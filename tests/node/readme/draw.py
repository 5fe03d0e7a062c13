"""Draws the session that record.sh passes on standard input as an SVG image. The last line becomes a status bar."""

import sys
import textwrap
from html import escape

COLUMNS, WIDTH, LINE_HEIGHT, MARGIN = 104, 850, 18, 16
COMMAND, OUTPUT = 'fill="#fff" font-weight="bold"', 'fill="#b8c0cc"'
ERROR, SUCCESS = 'fill="#ff9088"', 'fill="#7fe08c"'

*lines, summary = sys.stdin.read().splitlines()
elements, y = [], 2


def draw(text, style):
    elements.append(f'<text x="{MARGIN}" y="{y}" {style} xml:space="preserve">{escape(text, quote=False)}</text>')


for line in lines:
    if line.startswith("$ "):
        style = COMMAND
        y += 8
    elif line == lines[-1]:  # the new Pod
        style = SUCCESS
    else:
        style = ERROR if "FAILED" in line else OUTPUT
    for row in textwrap.wrap(line, COLUMNS, break_on_hyphens=False):
        y += LINE_HEIGHT
        draw(row, style)
elements.append(f'<path d="M0 {y + 14}h{WIDTH}" stroke="#48505c"/>')
y += 36
draw(summary, SUCCESS + ' font-weight="bold"')

height = y + 14
print(f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"')
print('  font-family="Menlo, Consolas, DejaVu Sans Mono, monospace" font-size="13">')
print('<rect width="100%" height="100%" rx="6" fill="#181c22"/>', *elements, "</svg>", sep="\n")
