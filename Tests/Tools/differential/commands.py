"""Every command that the differential test sends, by family. To test a new command, add it here.

The server must have all commands of the `REQUIRED` families. A command in `EXTRA` is sent only if both
servers know it, according to COMMAND INFO: some are newer than Redis 7.4. grammar.py explains the
notation. Commands whose reply is random, a cursor, or tied to a connection are in `SPECIAL` and have
their own steps.
"""

from .grammar import Form

REQUIRED = {
    "strings": """
        4 GET <s>
        6 SET <s> <val>
        6 SET <s> <val> (NX|XX|GET|KEEPTTL|EX <sec>|PX <ms>|EXAT <ats>|PXAT <atms>|nx|get|<option>)*
        SETNX <s> <val>
        SETEX <s> <sec> <val>
        PSETEX <s> <ms> <val>
        GETSET <s> <val>
        GETDEL <s>
        GETEX <s> (EX <sec>|PX <ms>|EXAT <ats>|PXAT <atms>|PERSIST|<option>)?
        GETEX <s> (EX <sec>|PERSIST|PXAT <atms>){1,2}
        MGET <s>{1,5}
        MGET <k>{1,5}
        MSET (<s> <val>){1,4}
        MSET (<k> <val>){1,2}
        MSETNX (<s> <val>){1,3}
        3 APPEND <s> <val>
        STRLEN <s>
        3 INCR <s>
        DECR <s>
        3 INCRBY <s> <int_>
        DECRBY <s> <int_>
        3 INCRBYFLOAT <s> <float_>
        3 GETRANGE <s> <idx> <idx>
        3 SETRANGE <s> <offset> <val>
    """,
    "keys": """
        DEL <k>{1,4}
        UNLINK <k>{1,4}
        EXISTS <k>{1,4}
        3 TYPE <k>
        KEYS <pattern>
        RENAME <k> <k>
        RENAMENX <k> <k>
        TOUCH <k>{1,4}
        3 EXPIRE <k> <sec>
        EXPIRE <k> <sec> (NX|XX|GT|LT|nx|<option>){1,2}
        PEXPIRE <k> <ms> (NX|XX|GT|LT)*
        3 EXPIREAT <k> <ats> (NX|XX|GT|LT)*
        3 PEXPIREAT <k> <atms> (NX|XX|GT|LT)*
        TTL <k>
        PTTL <k>
        EXPIRETIME <k>
        PEXPIRETIME <k>
        PERSIST <k>
        6 OBJECT ENCODING <k>
        OBJECT <option> <k>
        1 DBSIZE
    """,
    "lists": """
        4 LPUSH <l> <member>{1,5}
        5 RPUSH <l> <member>{1,5}
        RPUSH <l> <val>{1,3}
        1 RPUSH <l> <many_elements>
        LPOP <l>
        LPOP <l> <count>
        RPOP <l>
        RPOP <l> <count>
        5 LRANGE <l> <idx> <idx>
        LLEN <l>
        3 LINDEX <l> <idx>
        3 LSET <l> <idx> <val>
        LTRIM <l> <idx> <idx>
        3 LREM <l> <idx> <member>
        3 LINSERT <l> (BEFORE|AFTER|before|<option>) <member> <val>
    """,
    "hashes": """
        6 HSET <h> (<member> <val>){1,4}
        HSET <h> <member>{2,5}
        1 HSET <h> <many_fields>
        4 HGET <h> <member>
        HMSET <h> (<member> <val>){1,3}
        HMGET <h> <member>{1,5}
        3 HGETALL <h>
        3 HDEL <h> <member>{1,4}
        1 HDEL <h> <many_members>
        HLEN <h>
        HEXISTS <h> <member>
        HKEYS <h>
        HVALS <h>
        3 HINCRBY <h> <member> <int_>
        HSETNX <h> <member> <val>
    """,
    "sets": """
        5 SADD <t> <member>{1,6}
        4 SADD <t> <int_>{1,6}
        1 SADD <t> <many_members>
        1 SADD <t> <many_numbers>
        4 SREM <t> <member>{1,5}
        1 SREM <t> <many_numbers>
        3 SMEMBERS <t>
        3 SISMEMBER <t> <member>
        SCARD <t>
    """,
    "sorted sets": """
        6 ZADD <z> (<score> <member>){1,4}
        4 ZADD <z> (NX|XX|GT|LT|CH|INCR|ch|<option>)* (<score> <member>){1,2}
        1 ZADD <z> <many_scored>
        4 ZSCORE <z> <member>
        4 ZRANGE <z> <idx> <idx> (WITHSCORES|REV|withscores)*
        4 ZRANGE <z> <bound> <bound> BYSCORE (REV|WITHSCORES|LIMIT <idx> <idx>)*
        3 ZADD <lexkey> (0 <member>){1,6}
        1 ZADD <lexkey> <many_ties>
        2 ZREM <lexkey> <member>{1,3}
        1 DEL <lexkey>
        4 ZRANGE <lexkey> <lex> <lex> BYLEX (REV|LIMIT <idx> <idx>|WITHSCORES)*
        ZRANGE <lexkey> <bound> <bound> (BYSCORE|BYLEX|REV|WITHSCORES|LIMIT <idx> <idx>|<option>)*
        4 ZRANGEBYSCORE <z> <bound> <bound> (WITHSCORES|LIMIT <idx> <idx>|<option>)*
        3 ZREM <z> <member>{1,4}
        1 ZREM <z> <many_members>
        ZCARD <z>
        3 ZRANK <z> <member>
        4 ZINCRBY <z> <score> <member>
        ZPOPMIN <z> <count>{0,1}
        ZPOPMAX <z> <count>{0,1}
    """,
    "bits": """
        4 SETBIT <s> <bitoffset> <bit>
        3 GETBIT <s> <bitoffset>
        BITCOUNT <s>
        4 BITCOUNT <s> <idx> <idx> (BYTE|BIT|bit|<option>)?
        BITPOS <s> <bit>
        5 BITPOS <s> <bit> (<idx>|<idx> <idx>|<idx> <idx> (BYTE|BIT|<option>))
        4 BITOP (AND|OR|XOR|and|NOT|<option>) <s> <s>{1,3}
        BITOP NOT <s> <s>
        6 BITFIELD <s> (GET <field> <bitoffset>|SET <field> <bitoffset> <int_>|INCRBY <field> <bitoffset> <int_>|OVERFLOW (WRAP|SAT|FAIL|<option>)){0,5}
        BITFIELD_RO <s> (GET <field> <bitoffset>){0,3}
        1 BITFIELD_RO <s> (GET <field> <bitoffset>|SET <field> <bitoffset> <int_>|OVERFLOW SAT){1,2}
    """,
    "hyperloglog": """
        6 PFADD <hllkey> <member>{0,5}
        3 PFADD <hllkey> <many_elements_of_hll>
        1 PFADD <k> <member>{0,2}
        4 PFCOUNT <hllkey>{1,3}
        1 PFCOUNT <k>{1,2}
        3 PFMERGE <hllkey> <hllkey>{0,3}
        1 PFMERGE <k> <hllkey> <k>
        4 GET <hllkey>
        STRLEN <hllkey>
        1 OBJECT ENCODING <hllkey>
        1 DEL <hllkey>
    """,
    "geo": """
        6 GEOADD <geokey> (<inner_lon> <inner_lat> <place>){1,4}
        3 GEOADD <geokey> (NX|XX|CH|nx|<option>)* (<inner_lon> <inner_lat> <place>){0,2}
        3 GEOADD <geokey> <many_places>
        1 GEOADD <k> <lon> <lat> <place>
        3 GEOADD globe (<lon> <lat> <place>){1,4}
        GEOPOS globe <place>{1,4}
        GEOHASH globe <place>{1,4}
        GEODIST globe <place> <place>
        1 ZRANGE globe 0 -1 WITHSCORES
        4 GEODIST <geokey> <place> <place> (<unit>){0,1}
        3 GEOHASH <geokey> <place>{0,4}
        3 GEOPOS <geokey> <place>{0,4}
        GEOPOS <z> <place>{0,4}
        GEOHASH <z> <place>{0,4}
        GEODIST <z> <place> <place>
        4 GEORADIUS <geokey> <inner_lon> <inner_lat> <radius> <unit> (WITHDIST|WITHHASH|WITHCOORD|ASC|DESC|COUNT <count>|ANY|LIMIT)*
        GEORADIUS <geokey> <inner_lon> <inner_lat> <radius> <unit> (ASC|COUNT <count>|STORE <geokey>|STOREDIST <distkey>){1,2}
        GEORADIUS_RO <geokey> <inner_lon> <inner_lat> <radius> <unit> (WITHDIST|WITHHASH|WITHCOORD|ASC|COUNT <count>|STORE <geokey>)*
        3 GEORADIUSBYMEMBER <geokey> <place> <radius> <unit> (WITHDIST|WITHCOORD|DESC|COUNT <count> ANY|LIMIT)*
        GEORADIUSBYMEMBER <geokey> <place> <radius> <unit> (STORE <geokey>|STOREDIST <distkey>|DESC|COUNT <count>){1,2}
        GEORADIUSBYMEMBER_RO <geokey> <place> <radius> <unit> (WITHDIST|WITHHASH|WITHCOORD|DESC|COUNT <count>)*
        6 GEOSEARCH <geokey> (FROMLONLAT <inner_lon> <inner_lat>|FROMMEMBER <place>) (BYRADIUS <radius> <unit>|BYBOX <radius> <radius> <unit>) (WITHDIST|WITHHASH|WITHCOORD|ASC|DESC|COUNT <count>|COUNT <count> ANY)*
        1 GEOSEARCH <geokey> (FROMLONLAT <inner_lon> <inner_lat>|FROMMEMBER <place>|BYRADIUS <radius> <unit>|BYBOX <radius> <radius> <unit>|ANY|STOREDIST|<option>){2,4}
        1 GEOSEARCH <k> FROMLONLAT <inner_lon> <inner_lat> BYRADIUS <radius> <unit>
        3 GEOSEARCHSTORE <geokey> <geokey> (FROMLONLAT <inner_lon> <inner_lat>|FROMMEMBER <place>) (BYRADIUS <radius> <unit>|BYBOX <radius> <radius> <unit>) (ASC|DESC|COUNT <count>|WITHDIST)*
        GEOSEARCHSTORE <distkey> <geokey> (FROMLONLAT <inner_lon> <inner_lat>|FROMMEMBER <place>) BYRADIUS <radius> <unit> STOREDIST (COUNT <count>){0,1}
        4 ZRANGE <geokey> 0 -1 WITHSCORES
        ZRANGE <distkey> 0 -1 WITHSCORES
        1 OBJECT ENCODING <geokey>
        1 DEL <geokey>
    """,
    "connection": """
        PING
        PING <val>
        ECHO <val>
        4 SELECT <db>
        1 AUTH <name>
        1 AUTH <name> <name>
        1 HELLO <int_> (AUTH <name> <name>|SETNAME <name>|<option>){1,2}
        1 HELLO <member>
        CLIENT GETNAME
        CLIENT SETNAME <name>
        1 CLIENT ID
        1 CLIENT INFO
        1 CLIENT LIST
        1 CLIENT NO-EVICT (ON|OFF|on|<option>)
        1 CLIENT KILL ID (0|-1|10000000|9223372036854775807|9223372036854775808|1.5|x)
        1 CLIENT KILL 127.0.0.1:1
        1 CLIENT <option>
        1 CONFIG GET (appendonly|save|no-such-directive|maxclients|*such*)
        1 CONFIG SET <member> <member>
        1 CONFIG RESETSTAT
        1 CONFIG <option>
        1 COMMAND COUNT
        COMMAND INFO <command>{1,3}
        COMMAND INFO <member>
        6 COMMAND GETKEYS <many_command>
        2 COMMAND GETKEYSANDFLAGS <many_command>
        1 CLUSTER (INFO|NODES|SLOTS|SHARDS|MYID)
        1 CLUSTER KEYSLOT <k>
        1 LASTSAVE
        1 MEMORY USAGE <k> (SAMPLES <int_>){0,1}
        1 MEMORY (PURGE|<option>)
        1 COMMAND GETKEYS <command> <member>{0,3}
        1 COMMAND LIST
        1 COMMAND <option>
        1 COMMAND HELP
        1 CONFIG HELP
        1 CLIENT HELP
        1 MEMORY HELP
        1 OBJECT HELP
        1 INFO (server|clients|memory|stats|replication|keyspace|nosuchsection){0,1}
        1 DEBUG SLEEP 0
        1 TIME
    """,
    "server": """
        1 FLUSHDB (ASYNC|SYNC|<option>){0,1}
        1 FLUSHALL (ASYNC|SYNC){0,1}
        2 <nonsense>
        2 <nonsense> <val>{1,6}
    """,
}

EXTRA = {
    "strings": """
        SUBSTR <s> <idx> <idx>
        3 LCS <s> <s> (LEN|IDX|WITHMATCHLEN|MINMATCHLEN <count>|<option>)*
    """,
    "keys": """
        4 COPY <k> <k> (REPLACE|DB <db>|<option>)*
        COPY <k> <k> REPLACE
        MOVE <k> <db>
        1 SWAPDB <db> <db>
        OBJECT REFCOUNT <k>
        OBJECT IDLETIME <k>
        RESTORE <k> <ms> <payload> (REPLACE|ABSTTL|IDLETIME <int_>|FREQ <int_>|<option>)*
        1 RESTORE <k> <ats> <payload> ABSTTL
    """,
    "sort": """
        2 SORT <sorted_> (ASC|DESC|desc|LIMIT <idx> <idx>|ALPHA|<option>)*
        2 SORT <sorted_> ALPHA (ASC|DESC|LIMIT <idx> <idx>|GET #|GET <sortpattern>)*
        2 SORT <sorted_> BY <sortpattern> (DESC|LIMIT <idx> <idx>|GET #|GET <sortpattern>)*
        1 SORT <sorted_> BY <sortpattern> ALPHA (DESC|GET #|GET <sortpattern>)*
        2 SORT <sorted_> (BY <sortpattern>|GET <sortpattern>|DESC|LIMIT <idx> <idx>){0,3} STORE <l>
        1 SORT <sorted_> STORE <k> (BY nosort|ALPHA|GET <sortpattern>)*
        2 SORT_RO <sorted_> (ALPHA|DESC|LIMIT <idx> <idx>|GET <sortpattern>|<option>)*
        SORT_RO <sorted_> BY <sortpattern> (DESC|LIMIT <idx> <idx>|GET <sortpattern>)*
        1 SORT_RO <sorted_> STORE <l>
        2 SADD <sortset> <small_int>{1,6}
        2 ZADD <sortzset> (<small_int> <small_int>){1,4}
        2 RPUSH <sortlist> <small_int>{1,6}
        1 SADD <sortset> <member>{1,3}
        1 RPUSH <sortlist> <val>{1,3}
        3 DEL (<sortset>|<sortzset>|<sortlist>)
        2 SET <weightkey> <val>
        1 HSET <weightkey> f <small_int>
        1 HSET <weightkey> f <val>
        1 DEL <weightkey>
    """,
    "lists": """
        LPUSHX <l> <member>{1,3}
        RPUSHX <l> <member>{1,3}
        LPOS <l> <member> (RANK <idx>|COUNT <count>|MAXLEN <count>|<option>)*
        LMOVE <l> <l> (LEFT|RIGHT|left) (LEFT|RIGHT|<option>)
        RPOPLPUSH <l> <l>
        LMPOP <count> <l>{1,2} (LEFT|RIGHT|<option>) (COUNT <count>){0,1}
        LMPOP 2 <l>{2,2} (LEFT|RIGHT|left) (COUNT <count>|<option>){0,2}
        BLPOP <l>{1,3} (0.01|0.01|0.01|-1|1x)
        BRPOP <l>{1,3} (0.01|0.01|0.01|nan|1e99)
        BLMOVE <l> <l> (LEFT|RIGHT|left) (LEFT|RIGHT|<option>) (0.01|0.01|-0.1)
        BRPOPLPUSH <l> <l> (0.01|0.01|x)
        BLMPOP (0.01|0.01|-1) <count> <l>{1,2} (LEFT|RIGHT|<option>) (COUNT <count>){0,1}
    """,
    "streams": """
        9 XADD <x> <newid> (<member> <val>){1,3}
        3 XADD <x> <newid> a <small_int> b <small_int>
        2 XADD <x> (NOMKSTREAM|MAXLEN <count>|MAXLEN ~ <count>|MAXLEN = <count>|MINID <sid>|MINID ~ <sid>|LIMIT <count>|<option>){1,2} <newid> a <val>
        1 XADD <x> <newid> <member>{0,3}
        1 XADD <clockkey> * <member> <val>
        1 XLEN <clockkey>
        3 RESTORE <x> 0 <stream> REPLACE
        2 XLEN <x>
        5 XRANGE <x> <sbound> <sbound> (COUNT <count>){0,1}
        3 XREVRANGE <x> <sbound> <sbound> (COUNT <count>|<option>){0,1}
        3 XDEL <x> <sid>{1,4}
        3 XTRIM <x> (MAXLEN|MINID) (=|~|) <count> (LIMIT <count>){0,1}
        2 XTRIM <x> (MAXLEN ~ 130|MAXLEN ~ 30|MAXLEN 90|MINID ~ 3|MINID 4-10|MINID <sid>|<option> <count>) (LIMIT <count>){0,1}
        2 XSETID <x> <sid> (ENTRIESADDED <count>|MAXDELETEDID <sid>|<option>){0,2}
        4 XREAD (COUNT <count>){0,1} STREAMS <x> <sid>
        2 XREAD (COUNT <count>|BLOCK 10|<option>){0,2} STREAMS <x>{2,2} <sid>{2,2}
        1 XREAD (COUNT <count>|BLOCK <int_>|GROUP g c|NOACK){0,2} (STREAMS|<option>) <x>{1,2} x
        4 XGROUP CREATE <x> <group> (<sid>|$|0) (MKSTREAM|ENTRIESREAD <count>|<option>){0,2}
        1 XGROUP (DESTROY|DELCONSUMER|<option>) <x> <group>
        1 XGROUP SETID <x> <group> (<sid>|$) (ENTRIESREAD <int_>){0,1}
        1 XGROUP (CREATECONSUMER|DELCONSUMER) <x> <group> <consumer>
        6 XREADGROUP GROUP <group> <consumer> (COUNT <count>|NOACK){0,2} STREAMS <x> <unread>
        3 XREADGROUP GROUP <group> <consumer> (COUNT <count>|NOACK|BLOCK 10){0,2} STREAMS <x> (<sid>|0)
        1 XREADGROUP GROUP <group> <consumer> STREAMS <x>{2,2} <unread>{2,2}
        4 XACK <x> <group> <sid>{1,4}
        2 XPENDING <x> <group>
        4 XPENDING <x> <group> (IDLE 0){0,1} <sbound> <sbound> <count> <consumer>{0,1}
        1 XPENDING <x> <group> <option>{1,5}
        4 XCLAIM <x> <group> <consumer> 0 <sid>{1,3} (IDLE 5|TIME 5|RETRYCOUNT <count>|FORCE|JUSTID|LASTID <sid>|<option>){0,2}
        1 XCLAIM <x> <group> <consumer> (99999999999999|<int_>) <sid>{1,3}
        3 XAUTOCLAIM <x> <group> <consumer> 0 <sbound> (COUNT <count>|JUSTID|<option>){0,2}
        3 XINFO STREAM <x>
        2 XINFO STREAM <x> FULL (COUNT <count>|<option>){0,1}
        3 XINFO GROUPS <x>
        2 XINFO CONSUMERS <x> <group>
        1 XINFO (HELP|<option>) <x>{0,1}
        1 XGROUP HELP
        1 DEL <x>
    """,
    "hashes": """
        HSTRLEN <h> <member>
        HINCRBYFLOAT <h> <member> <float_>
        4 HEXPIRE <h> <sec> (NX|XX|GT|LT|nx|<option>)? <many_named>
        HPEXPIRE <h> <ms> (NX|XX|GT|LT)? <many_named>
        4 HEXPIREAT <h> <ats> (NX|XX|GT|LT)? <many_named>
        4 HPEXPIREAT <h> <atms> (NX|XX|GT|LT)? <many_named>
        HTTL <h> <many_named>
        HPTTL <h> <many_named>
        HEXPIRETIME <h> <many_named>
        HPEXPIRETIME <h> <many_named>
        HPERSIST <h> <many_named>
        HGETDEL <h> <many_named>
        4 HGETEX <h> (EX <sec>|PX <ms>|EXAT <ats>|PXAT <atms>|PERSIST|<option>)? <many_named>
        6 HSETEX <h> (FNX|FXX|EX <sec>|PX <ms>|EXAT <ats>|PXAT <atms>|KEEPTTL|<option>)* <many_named_pairs>
        2 HSETEX <h> EXAT <ats> <many_named_pairs>
        2 HSETEX <h> KEEPTTL <many_named_pairs>
    """,
    "sets": """
        SMISMEMBER <t> <member>{1,4}
        SMOVE <t> <t> <member>
        SINTER <t>{1,3}
        SUNION <t>{1,3}
        SDIFF <t>{1,3}
        SINTERSTORE <t> <t>{1,3}
        SUNIONSTORE <t> <t>{1,3}
        SDIFFSTORE <t> <t>{1,3}
        SINTERCARD <count> <t>{1,3} (LIMIT <count>){0,1}
    """,
    "sorted sets": """
        ZMSCORE <z> <member>{1,4}
        ZREVRANK <z> <member>
        ZCOUNT <z> <bound> <bound>
        ZLEXCOUNT <lexkey> <lex> <lex>
        ZREVRANGE <z> <idx> <idx> (WITHSCORES){0,1}
        ZREVRANGEBYSCORE <z> <bound> <bound> (WITHSCORES|LIMIT <idx> <idx>)*
        ZRANGEBYLEX <lexkey> <lex> <lex> (LIMIT <idx> <idx>){0,1}
        ZREVRANGEBYLEX <lexkey> <lex> <lex> (LIMIT <idx> <idx>){0,1}
        ZREMRANGEBYRANK <z> <idx> <idx>
        ZREMRANGEBYSCORE <z> <bound> <bound>
        ZREMRANGEBYLEX <lexkey> <lex> <lex>
        ZRANGESTORE <z> <lexkey> <bound> <bound> (BYSCORE|BYLEX|REV|LIMIT <idx> <idx>)*
        ZUNIONSTORE <z> <count> <z>{1,3} (WEIGHTS <score>{1,3}|AGGREGATE SUM|AGGREGATE MIN|AGGREGATE MAX)*
        ZUNIONSTORE <z> 2 <zt>{2,2} (WEIGHTS <score>{2,2}|AGGREGATE (SUM|MIN|MAX|max|<option>)|<option>)*
        ZINTERSTORE <z> <count> <z>{1,3} (WEIGHTS <score>{1,3}|AGGREGATE MIN)*
        ZINTERSTORE <z> 2 <zt>{2,2} (WEIGHTS <score>{2,2}|AGGREGATE (SUM|MIN|MAX|min|<option>)|WITHSCORES)*
        ZDIFFSTORE <z> <count> <z>{1,3}
        ZDIFFSTORE <z> 2 <zt>{2,2} (WITHSCORES|WEIGHTS 1 1){0,1}
        ZUNION <count> <z>{1,3} (WITHSCORES|WEIGHTS <score>{1,3}|AGGREGATE MAX)*
        ZUNION 3 <zt>{3,3} (WITHSCORES|withscores|WEIGHTS <score>{3,3}|AGGREGATE (SUM|MIN|MAX|<option>))*
        ZINTER <count> <z>{1,3} (WITHSCORES|AGGREGATE SUM)*
        ZINTER 2 <zt>{2,2} (WITHSCORES|WEIGHTS <score>{2,2}|AGGREGATE (SUM|MIN|MAX)|LIMIT 1)*
        ZDIFF <count> <z>{1,3} (WITHSCORES){0,1}
        ZDIFF 2 <zt>{2,2} (WITHSCORES|AGGREGATE SUM){0,1}
        ZINTERCARD <count> <z>{1,3} (LIMIT <count>){0,1}
        ZINTERCARD 2 <zt>{2,2} (LIMIT <count>|WITHSCORES)*
        ZMPOP <count> <z>{1,2} (MIN|MAX|<option>) (COUNT <count>){0,1}
        ZMPOP 2 <z>{2,2} (MIN|MAX|max) (COUNT <count>|<option>){0,2}
        BZPOPMIN <z>{1,3} (0.01|0.01|0.01|-1|1x)
        BZPOPMAX <z>{1,3} (0.01|0.01|0.01|1e99)
        BZMPOP (0.01|0.01|-1) <count> <z>{1,2} (MIN|MAX|<option>) (COUNT <count>){0,1}
    """,
}

# Sent only by special steps; listed so that COMMAND INFO covers these names too.
SPECIAL = ["SCAN", "RANDOMKEY", "SPOP", "SRANDMEMBER", "QUIT", "RESET"]
SPECIAL_EXTRA = ["HSCAN", "SSCAN", "ZSCAN", "HRANDFIELD", "ZRANDMEMBER"]


def parse(families):
    return [Form(line.strip(), family) for family, text in families.items()
            for line in text.strip().splitlines()]


REQUIRED_FORMS = parse(REQUIRED)
EXTRA_FORMS = parse(EXTRA)


def names(forms):
    return sorted({form.name for form in forms if not form.name.startswith("<")})


ALL_NAMES = sorted(set(names(REQUIRED_FORMS) + names(EXTRA_FORMS) + SPECIAL + SPECIAL_EXTRA))
# Skein has the options and errors of Redis 8 for these.
CHANGED_IN_REDIS_8 = {"HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT"}
