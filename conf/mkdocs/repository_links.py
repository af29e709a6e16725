"""An MkDocs hook for links that leave docs/, so that the same pages work in the repository and on the site.

The README and the configuration file become pages. Other files in conf/ are copied to the site. Links to source code become plain text."""

import pathlib
import posixpath
import re

from mkdocs.structure.files import File

ROOT = pathlib.Path(__file__).parents[2]
# The site's pages that come from outside docs/, by their paths in the repository.
PAGES = {"README.md": "introduction.md", "conf/skein.conf": "conf/skein.conf.md"}
# Code comes first, because it may contain what looks like a link.
LINK = re.compile(r"(?s)```.*?```|\[((?:`[^`\n]*`|[^][])*)\]\((?!\w+:)([^)#\s]+)(#[^)]*)?\)")


def configuration_page():
    return "# Configuration file\n\nThis is `conf/skein.conf`, which describes every directive.\n\n```text\n%s```\n" % (
        (ROOT / "conf/skein.conf").read_text())


def site_path(path):
    """Where the site has a file of the repository; None if it does not."""
    if path.startswith("docs/"):
        return path.removeprefix("docs/")
    return PAGES.get(path) or (path if path.startswith("conf/") and (ROOT / path).is_file() else None)


def on_files(files, config):
    files.append(File.generated(config, PAGES["README.md"], abs_src_path=str(ROOT / "README.md")))
    files.append(File.generated(config, PAGES["conf/skein.conf"], content=configuration_page()))
    for path in sorted((ROOT / "conf").rglob("*")):
        if path.is_file() and path.parent != pathlib.Path(__file__).parent and path.suffix != ".md":
            files.append(File.generated(config, str(path.relative_to(ROOT)), abs_src_path=str(path)))


def on_page_markdown(markdown, page, config, files):
    folder = posixpath.dirname(page.file.src_uri)
    origin = "" if page.file.src_uri == PAGES["README.md"] else posixpath.join("docs", folder)

    def translate(link):
        if link[2] is None:
            return link[0]
        target = site_path(posixpath.normpath(posixpath.join(origin, link[2])))
        return "[%s](%s%s)" % (link[1], posixpath.relpath(target, folder or "."), link[3] or "") if target else link[1]
    return LINK.sub(translate, markdown)
