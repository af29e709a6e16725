"""Runs the examples of docs/using/search-libraries.md, each in a process of its own, through a follower of three nodes."""

import pathlib
import re
import sys
import sysconfig

from ..harness import ROOT, run
from ..harness.marks import slow, variants
from .support import follower_url, three_nodes

LIBRARIES = ["redis-py", "redis-om", "RedisVL", "LangGraph", "LangChain", "LlamaIndex", "mem0"]


@slow
@variants("groups", [1, 16])
def test_examples(site, groups):
    url, failures = follower_url(three_nodes(site, groups)), []
    page = pathlib.Path(ROOT, "docs/using/search-libraries.md").read_text().replace("redis://localhost:6379", url)
    sections = {section.split("\n")[0]: re.findall(r"```python\n(.*?)```", section, re.S) for section in page.split("\n## ")[1:]}
    assert [title for title in sections if sections[title]] == LIBRARIES
    # mem0's RedisVL would download NLTK's stopwords.
    stopwords = pathlib.Path(site.path("corpora/stopwords/english"))
    stopwords.parent.mkdir(parents=True)
    stopwords.write_text("the\n")
    overlay = sysconfig.get_path("purelib", vars={"base": sys.prefix + "-mem0"})
    for_mem0 = {"MEM0_TELEMETRY": "False", "MEM0_DIR": site.dir, "NLTK_DATA": site.dir, "PYTHONPATH": overlay}
    for title in LIBRARIES:
        python = sys.prefix + "-older/bin/python" if title in ("LlamaIndex", "mem0") else sys.executable
        script = pathlib.Path(site.path("example.py"))
        script.write_text("\n".join(sections[title]))
        try:
            run(python, script, env=for_mem0 if title == "mem0" else {})
        except AssertionError as failure:
            failures.append("%s: %s" % (title, str(failure)[-2500:]))
    assert not failures, "\n".join(failures)
    print(", ".join(LIBRARIES))
