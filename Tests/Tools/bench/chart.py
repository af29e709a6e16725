"""Draws results for the documents."""

from html import escape

COLOURS = ("#2563eb", "#9ca3af")
WIDTH, LEFT, BAR_WIDTH_MAX, ROW = 720, 130, 500, 18


def bar_chart(title, names, rows):
    """Returns SVG with horizontal bars on one scale. `rows` maps each label to one value per name, two at most."""
    def text(x, y, content, attributes=""):
        return '<text x="%d" y="%d"%s>%s</text>' % (x, y + 13, attributes, escape(content))

    def bar(x, y, width, colour):
        return '<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>' % (x, y + 1, width, ROW - 2, colour)

    largest = max(max(values) for values in rows.values())
    parts = [text(LEFT, 10, title, ' font-weight="bold"')]
    for number, (name, colour) in enumerate(zip(names, COLOURS)):
        parts += [bar(LEFT + 200 * number, 34, ROW - 2, colour), text(LEFT + 200 * number + 22, 34, name)]
    y = 66
    for label, values in rows.items():
        parts.append(text(LEFT - 10, y, label, ' text-anchor="end"'))
        for value, colour in zip(values, COLOURS):
            width = BAR_WIDTH_MAX * value / largest
            parts += [bar(LEFT, y, width, colour), text(LEFT + width + 6, y, format(round(value), ","))]
            y += ROW
        y += 10
    return ('<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="13">\n'
            '<rect width="100%%" height="100%%" fill="white"/>\n%s\n</svg>\n' % (WIDTH, y, "\n".join(parts)))
