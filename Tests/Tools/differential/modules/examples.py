"""Fixed sequences: one example of each kind of difference that users have met, and the errors whose texts clients compare."""

import shlex

from .cases import Case

# A line may begin with the way in which its reply is compared.
SCRIPT = r"""
FLUSHALL
FT.CREATE orders ON JSON SCHEMA $.paid AS paid TAG $.n AS n NUMERIC
JSON.SET a $ '{"paid": true, "n": 1}'
JSON.SET b $ '{"paid": false, "n": 2}'
any: FT.AGGREGATE orders * LOAD 2 @paid @n FILTER @paid
any: FT.AGGREGATE orders * LOAD 2 @paid @n FILTER @paid==1
FLUSHALL
HSET old city Bergen t "written before"
FT.CREATE new SKIPINITIALSCAN SCHEMA city TAG SORTABLE t TEXT
HSET a city Oslo t "walking two dogs"
HSET b city oslo t "iphone 14"
HSET c city Rome t "hello world"
any: FT.SEARCH new * NOCONTENT
any: FT.AGGREGATE new * GROUPBY 1 @city REDUCE COUNT 0 AS count
any: FT.AGGREGATE new * APPLY 'contains("banana","a")' AS count
any: FT.SEARCH new "@t:'walk'"
any: FT.SEARCH new iphone-15
any: FT.SEARCH new "walking two 15|hello"
any: FT.SEARCH new %hallo%
any: FT.SEARCH new '%"hallo"%' DIALECT 2
any: FT.SEARCH new "dog | hello" HIGHLIGHT
set: FT.TAGVALS new city
FT.EXPLAIN new "hello|dogs -@city:{oslo|ro*} ~%walk%" DIALECT 2
FT.EXPLAIN new '"two dogs" @t:ip* -*one' VERBATIM
HSET old city Bergen
any: FT.SEARCH new * NOCONTENT
FT.DROPINDEX missing
FT.INFO missing
FT.SEARCH missing *
FT.AGGREGATE missing *
FT.ALTER missing SCHEMA ADD n NUMERIC
FT.ALIASADD alias missing
FT.ALIASDEL missing
FT.TAGVALS missing city
FT.TAGVALS new t
FT.TAGVALS new missing
FT.CREATE new SCHEMA n NUMERIC
FT.ALTER new SCHEMA ADD city TAG
FT.CURSOR READ new 1
FT.CURSOR DEL new 1
FT.DROPINDEX new
FT.CREATE some FILTER '@city == "Oslo"' SCHEMA city TAG
HSET d city Oslo
HSET a city Paris
any: FT.SEARCH some * NOCONTENT
FT.DROPINDEX some DD
set: KEYS *
"""


def episode():
    for line in SCRIPT.strip().splitlines():
        words = shlex.split(line)
        yield Case(words[1:], words[0][:-1]) if words[0].endswith(":") else Case(words)
