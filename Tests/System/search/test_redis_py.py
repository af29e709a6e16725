"""redis-py's own tests of search, synchronous and with asyncio, through a follower of three nodes."""

import os
import sys

from ..harness.marks import slow, variants
from .support import follower_url, run_pytest, summary, three_nodes

SOURCE = os.path.join(sys.prefix, "redis-8.2.1")
EXCLUDED = {
    "need suggestions, synonyms, dictionaries or spelling": """auto_complete synupdate syndump dict_operations spell_check
        spellcheck_resp3_bytes_keys parsed_commands_execute_in_pipeline""",
    "need FT.PROFILE, FT.CONFIG or _FT.DEBUG": """profile_with_coordinator profile_field_encodings
        dialect dialect_config search_query_with_timeout""",
    "need the deprecated FT.DEL or FT.MGET": "client get",
    "need SUMMARIZE": "summarize",
    "need GEOSHAPE": "geoshape geoshapes_query_intersects_and_disjoint geoshapes_query_contains_and_within",
    "need PHONETIC, Chinese or LANGUAGE_FIELD": "phonetic_matcher search_chinese_tokenization index_definition search_language_field",
    "pass their other scorers and stop at HAMMING, which needs payloads": "scorer_with_new_default_scorer",
    "expect the order of insertion": "aggregations_groupby",
}
PASSED = 157


@slow
@variants("groups", [1, 16])
def test_suite(site, groups):
    url, notes = follower_url(three_nodes(site, groups)), []
    for protocol in site.size([2 if groups == 1 else 3], [2, 3]):
        files = [os.path.join(SOURCE, "tests", name) for name in ("test_search.py", "test_asyncio/test_search.py")]
        # RESP3 is the default. Asking for it changes the client's result types, which two tests do not expect.
        options = ["--redis-url=" + url, "--redis-mod-url=" + url, *["--protocol=2"] * (protocol == 2)]
        counts = run_pytest(site, options + files, {"PYTHONPATH": SOURCE}, EXCLUDED)
        notes.append("RESP%d: %s" % (protocol, summary(counts)))
        assert counts["passed"] == PASSED, notes[-1]
    print(". ".join(notes))
