"""Draws results for the documents."""

from html import escape

WIDTH, LEFT, BAR_WIDTH_MAX, ROW = 720, 130, 380, 16


def bar_chart(title, rows, colours):
    """Returns SVG with horizontal bars. `rows` maps each label to values by name, and each label has its own scale."""
    def text(x, y, content, attributes=""):
        return '<text x="%d" y="%d"%s>%s</text>' % (x, y + 13, attributes, escape(content))

    def bar(x, y, width, colour):
        return '<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>' % (x, y + 1, width, ROW - 2, colour)

    parts, y = [text(LEFT, 10, title, ' font-weight="bold"')], 38
    for label, values in rows.items():
        parts.append(text(LEFT - 10, y, label, ' text-anchor="end"'))
        for name, value in values.items():
            width = max(1, BAR_WIDTH_MAX * value / max(values.values()))
            parts += [bar(LEFT, y, width, colours[name]), text(LEFT + width + 6, y, "%s: %s" % (format(round(value), ","), name))]
            y += ROW
        y += 10
    return ('<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="13">\n'
            '<rect width="100%%" height="100%%" fill="white"/>\n%s\n</svg>\n' % (WIDTH, y, "\n".join(parts)))
