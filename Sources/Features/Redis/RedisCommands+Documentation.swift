extension RedisCommands {
    public static let documentation = """
        @string
        append key value: Adds bytes to the end of a string, which it creates if need be.
        decr key: Subtracts one from an integer.
        decrby key decrement: Subtracts a number from an integer.
        delex key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]: Deletes a key, optionally only if its value or digest matches.
        delifeq key value: Deletes a string if it has this value.
        digest key: Returns the XXH3 digest of a string.
        get key: Returns a string.
        getdel key: Returns a string and deletes it.
        getex key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST]: Returns a string and changes its expiry.
        getrange key start end: Returns a range of a string's bytes.
        getset key value: Replaces a string and returns the old one.
        incr key: Adds one to an integer.
        incrby key increment: Adds a number to an integer.
        incrbyfloat key amount: Adds a number to a decimal.
        increx key [BYINT amount | BYFLOAT amount] [LBOUND least] [UBOUND most] [SATURATE] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST] [ENX]: Adds to a number within bounds, and sets its expiry.
        lcs key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]: Finds the longest common subsequence of two strings.
        mget key...: Returns several strings as of one moment.
        mset (key value)...: Sets several strings atomically.
        msetex numkeys (key value)... [NX | XX] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]: Sets several strings atomically, with one expiry.
        msetnx (key value)...: Sets several strings if none of the keys exists.
        psetex key milliseconds value: Sets a string that expires after some milliseconds.
        set key value [NX | XX | IFEQ expected | IFNE unexpected | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]: Sets a string, whatever the key held before.
        setex key seconds value: Sets a string that expires after some seconds.
        setnx key value: Sets a string unless the key exists.
        setrange key offset value: Overwrites a part of a string.
        strlen key: Returns a string's length in bytes.
        substr key start end: The old name of GETRANGE.
        @bitmap
        bitcount key [start end [BYTE | BIT]]: Counts the bits that are set.
        bitfield key [GET encoding offset | [OVERFLOW (WRAP | SAT | FAIL)] (SET encoding offset value | INCRBY encoding offset increment)]...: Reads and changes integers of any width within a string.
        bitfield_ro key [GET encoding offset]...: Reads integers of any width within a string.
        bitop (AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE) destination key...: Combines strings bit by bit, and stores the result.
        bitpos key bit [start [end [BYTE | BIT]]]: Finds the first bit that is set, or clear.
        getbit key offset: Returns one bit.
        setbit key offset value: Changes one bit, and returns the old one.
        @hyperloglog
        pfadd key [element]...: Adds elements to a HyperLogLog.
        pfcount key...: Estimates the number of distinct elements in some HyperLogLogs.
        pfmerge destination [key]...: Adds HyperLogLogs to another one.
        @list
        blmove source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout: Like LMOVE, but waits for an element.
        blmpop timeout numkeys key... (LEFT | RIGHT) [COUNT count]: Like LMPOP, but waits for an element.
        blpop key... timeout: Pops the head of the first list that has one, or waits for it.
        brpop key... timeout: Pops the tail of the first list that has one, or waits for it.
        brpoplpush source destination timeout: Like RPOPLPUSH, but waits for an element.
        lindex key index: Returns the element at a position.
        linsert key (BEFORE | AFTER) pivot element: Inserts an element beside another.
        llen key: Counts a list's elements.
        lmove source destination (LEFT | RIGHT) (LEFT | RIGHT): Moves an element from one list to another.
        lmpop numkeys key... (LEFT | RIGHT) [COUNT count]: Pops elements from the first list that has any.
        lpop key [count]: Pops elements from the head of a list.
        lpos key element [RANK rank] [COUNT count] [MAXLEN length]: Finds the positions of an element.
        lpush key element...: Adds elements at the head of a list.
        lpushx key element...: Like LPUSH, but only if the list exists.
        lrange key start stop: Returns a range of elements.
        lrem key count element: Removes occurrences of an element.
        lset key index element: Replaces the element at a position.
        ltrim key start stop: Keeps only a range of elements.
        rpop key [count]: Pops elements from the tail of a list.
        rpoplpush source destination: Moves the tail of one list to the head of another.
        rpush key element...: Adds elements at the tail of a list.
        rpushx key element...: Like RPUSH, but only if the list exists.
        @hash
        hdel key field...: Deletes fields.
        hexists key field: Tells whether a field exists.
        hexpire key seconds [NX | XX | GT | LT] FIELDS numfields field...: Lets fields expire after some seconds.
        hexpireat key unix-seconds [NX | XX | GT | LT] FIELDS numfields field...: Lets fields expire at a Unix time.
        hexpiretime key FIELDS numfields field...: Returns the Unix times at which fields expire.
        hget key field: Returns a field's value.
        hgetall key: Returns all fields with their values.
        hgetdel key FIELDS numfields field...: Returns the values of fields and deletes them.
        hgetex key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST] FIELDS numfields field...: Returns the values of fields and changes their expiry.
        hincrby key field increment: Adds a number to an integer field.
        hincrbyfloat key field amount: Adds a number to a decimal field.
        hkeys key: Returns the names of all fields.
        hlen key: Counts the fields.
        hmget key field...: Returns the values of several fields.
        hmset key (field value)...: An old form of HSET.
        hpersist key FIELDS numfields field...: Removes the expiry of fields.
        hpexpire key milliseconds [NX | XX | GT | LT] FIELDS numfields field...: Lets fields expire after some milliseconds.
        hpexpireat key unix-milliseconds [NX | XX | GT | LT] FIELDS numfields field...: Lets fields expire at a Unix time in milliseconds.
        hpexpiretime key FIELDS numfields field...: Like HEXPIRETIME, in milliseconds.
        hpttl key FIELDS numfields field...: Like HTTL, in milliseconds.
        hrandfield key [count [WITHVALUES]]: Returns random fields.
        hscan key cursor [MATCH pattern] [COUNT count] [NOVALUES]: Returns the next page of a hash's fields.
        hset key (field value)...: Sets fields.
        hsetex key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL] FIELDS numfields (field value)...: Sets fields together with their expiry.
        hsetnx key field value: Sets a field unless it exists.
        hstrlen key field: Returns the length of a field's value.
        httl key FIELDS numfields field...: Returns the seconds that fields have left.
        hvals key: Returns the values of all fields.
        @set
        sadd key member...: Adds members to a set.
        scard key: Counts a set's members.
        sdiff key...: Returns the members of the first set that no other has.
        sdiffstore destination key...: Stores the result of SDIFF.
        sinter key...: Returns the members that all sets have.
        sintercard numkeys key... [LIMIT limit]: Counts the members that all sets have.
        sinterstore destination key...: Stores the result of SINTER.
        sismember key member: Tells whether a set has a member.
        smembers key: Returns all members.
        smismember key member...: Tells for each member whether the set has it.
        smove source destination member: Moves a member to another set.
        spop key [count]: Removes random members and returns them.
        srandmember key [count]: Returns random members.
        srem key member...: Removes members.
        sscan key cursor [MATCH pattern] [COUNT count]: Returns the next page of a set's members.
        sunion key...: Returns the members that any of the sets has.
        sunionstore destination key...: Stores the result of SUNION.
        @sorted-set
        bzmpop timeout numkeys key... (MIN | MAX) [COUNT count]: Like ZMPOP, but waits for a member.
        bzpopmax key... timeout: Pops the highest member of the first set that has one, or waits for it.
        bzpopmin key... timeout: Pops the lowest member of the first set that has one, or waits for it.
        zadd key [NX | XX] [GT | LT] [CH] [INCR] (score member)...: Adds members, or changes their scores.
        zcard key: Counts a sorted set's members.
        zcount key min max: Counts the members between two scores.
        zdiff numkeys key... [WITHSCORES]: Returns the members of the first sorted set that no other has.
        zdiffstore destination numkeys key...: Stores the result of ZDIFF.
        zincrby key amount member: Adds a number to a member's score.
        zinter numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)] [WITHSCORES]: Returns the members that all sorted sets have.
        zintercard numkeys key... [LIMIT limit]: Counts the members that all sorted sets have.
        zinterstore destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)]: Stores the result of ZINTER.
        zlexcount key min max: Counts the members between two names.
        zmpop numkeys key... (MIN | MAX) [COUNT count]: Pops members from the first sorted set that has any.
        zmscore key member...: Returns the scores of several members.
        zpopmax key [count]: Pops the members with the highest scores.
        zpopmin key [count]: Pops the members with the lowest scores.
        zrandmember key [count [WITHSCORES]]: Returns random members.
        zrange key min max [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]: Returns members by rank, score or name.
        zrangebylex key min max [LIMIT offset count]: Returns the members between two names.
        zrangebyscore key min max [WITHSCORES] [LIMIT offset count]: Returns the members between two scores.
        zrangestore destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]: Stores the result of ZRANGE.
        zrank key member [WITHSCORE]: Returns a member's position, counted from the lowest score.
        zrem key member...: Removes members.
        zremrangebylex key min max: Removes the members between two names.
        zremrangebyrank key start stop: Removes the members between two positions.
        zremrangebyscore key min max: Removes the members between two scores.
        zrevrange key start stop [WITHSCORES]: Returns members by rank, the highest first.
        zrevrangebylex key max min [LIMIT offset count]: Like ZRANGEBYLEX, in descending order.
        zrevrangebyscore key max min [WITHSCORES] [LIMIT offset count]: Like ZRANGEBYSCORE, in descending order.
        zrevrank key member [WITHSCORE]: Returns a member's position, counted from the highest score.
        zscan key cursor [MATCH pattern] [COUNT count]: Returns the next page of a sorted set's members.
        zscore key member: Returns a member's score.
        zunion numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)] [WITHSCORES]: Returns the members that any of the sorted sets has.
        zunionstore destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX | COUNT)]: Stores the result of ZUNION.
        @geo
        geoadd key [NX | XX] [CH] (longitude latitude member)...: Adds places.
        geodist key member1 member2 [M | KM | FT | MI]: Returns the distance between two places.
        geohash key [member]...: Returns the geohashes of places.
        geopos key [member]...: Returns the coordinates of places.
        georadius key longitude latitude radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]: An old form of GEOSEARCH, around a point.
        georadius_ro key longitude latitude radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]: GEORADIUS without storing.
        georadiusbymember key member radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]: An old form of GEOSEARCH, around a member.
        georadiusbymember_ro key member radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]: GEORADIUSBYMEMBER without storing.
        geosearch key [FROMMEMBER member | FROMLONLAT longitude latitude] (BYRADIUS radius (M | KM | FT | MI) | BYBOX width height (M | KM | FT | MI) | BYPOLYGON count (longitude latitude)...) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]: Finds the places in a circle, a box or a polygon.
        geosearchstore destination source [FROMMEMBER member | FROMLONLAT longitude latitude] (BYRADIUS radius (M | KM | FT | MI) | BYBOX width height (M | KM | FT | MI) | BYPOLYGON count (longitude latitude)...) [ASC | DESC] [COUNT count [ANY]] [STOREDIST]: Stores the result of GEOSEARCH.
        @stream
        xack key group id...: Acknowledges entries, which are then no longer pending.
        xackdel key group [KEEPREF | DELREF | ACKED] IDS numids id...: Acknowledges entries and deletes them.
        xadd key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer | IDMP producer message] [(MAXLEN | MINID) [= | ~] threshold [LIMIT count]] (* | id) (field value)...: Appends an entry to a stream.
        xautoclaim key group consumer min-idle-time id [COUNT count] [JUSTID]: Takes over the entries that have been pending for too long.
        xcfgset key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]: Sets how long a stream recognizes repeated messages, and how many.
        xclaim key group consumer min-idle-time id... [IDLE milliseconds] [TIME unix-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]: Takes over pending entries.
        xdel key id...: Deletes entries.
        xdelex key [KEEPREF | DELREF | ACKED] IDS numids id...: Deletes entries, with regard to consumer groups.
        xgroup: Manages consumer groups.
        xgroup|create key group (id | $) [MKSTREAM] [ENTRIESREAD count]: Creates a consumer group.
        xgroup|createconsumer key group consumer: Adds a consumer to a group.
        xgroup|delconsumer key group consumer: Removes a consumer with its pending entries.
        xgroup|destroy key group: Removes a consumer group.
        xgroup|setid key group (id | $) [ENTRIESREAD count]: Sets where a group continues to read.
        xidmprecord key producer message id: Records that a producer's message has added an entry.
        xinfo: Describes streams.
        xinfo|consumers key group: Lists a group's consumers.
        xinfo|groups key: Lists a stream's consumer groups.
        xinfo|stream key [FULL [COUNT count]]: Describes a stream.
        xlen key: Counts a stream's entries.
        xnack key group (SILENT | FAIL | FATAL) IDS numids id... [RETRYCOUNT count] [FORCE]: Releases pending entries, so that other consumers can claim them at once.
        xpending key group [[IDLE min-idle-time] first last count [consumer]]: Lists the entries that were delivered and not acknowledged.
        xrange key first last [COUNT count]: Returns the entries between two ids.
        xread [COUNT count] [BLOCK milliseconds] STREAMS key... id...: Returns the entries after given ids, or waits for some.
        xreadgroup GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key... id...: Reads as a consumer of a group.
        xrevrange key last first [COUNT count]: Like XRANGE, the newest first.
        xsetid key id [ENTRIESADDED count] [MAXDELETEDID id]: Sets a stream's last id.
        xtrim key (MAXLEN | MINID) [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]: Deletes a stream's oldest entries.
        @generic
        copy source destination [DB database] [REPLACE]: Copies a key.
        del key...: Deletes keys.
        dump key: Returns a value in the format of RESTORE.
        exists key...: Counts how many of the keys exist.
        expire key seconds [NX | XX | GT | LT]: Lets a key expire after some seconds.
        expireat key unix-seconds [NX | XX | GT | LT]: Lets a key expire at a Unix time.
        expiretime key: Returns the Unix time at which a key expires.
        keys pattern: Lists all keys that match a pattern.
        migrate host port key database timeout [COPY] [REPLACE] [AUTH password | AUTH2 username password] [KEYS key...]: Moves keys to another server.
        move key database: Moves a key to another database.
        object: Describes how a key is stored.
        object|encoding key: Returns a value's encoding.
        object|freq key: Returns a key's LFU counter.
        object|idletime key: Returns the seconds since a key was last used.
        object|refcount key: Returns a value's reference count, as Redis would have it.
        persist key: Removes a key's expiry.
        pexpire key milliseconds [NX | XX | GT | LT]: Lets a key expire after some milliseconds.
        pexpireat key unix-milliseconds [NX | XX | GT | LT]: Lets a key expire at a Unix time in milliseconds.
        pexpiretime key: Like EXPIRETIME, in milliseconds.
        pttl key: Like TTL, in milliseconds.
        randomkey: Returns the name of a random key.
        rename key newkey: Renames a key, and replaces any other of that name.
        renamenx key newkey: Renames a key unless the new name is taken.
        restore key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]: Creates a key from the result of DUMP.
        restore-asking key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]: RESTORE as a node of Redis Cluster sends it.
        clusterscan tagged-cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]: Returns the next page of keys, with a cursor that cluster clients can route.
        scan cursor [MATCH pattern] [COUNT count] [TYPE type]: Returns the next page of keys.
        sort key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA] [STORE destination]: Sorts the elements of a collection.
        sort_ro key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA]: SORT without storing.
        touch key...: Marks keys as used.
        ttl key: Returns the seconds that a key has left.
        type key: Returns the type of a key's value.
        unlink key...: The same as DEL, which never blocks on a large value either.
        wait numreplicas timeout: Waits until so many other replicas have the earlier writes.
        waitaof numlocal numreplicas timeout: Waits until so many replicas have synced the earlier writes.
        @transactions
        discard: Drops the queued commands.
        exec: Executes the queued commands atomically.
        multi: Begins to queue commands.
        unwatch: Forgets the watched keys.
        watch key...: Makes the next EXEC fail if one of these keys changes.
        @pubsub
        psubscribe pattern...: Subscribes to the channels that match patterns.
        publish channel message: Sends a message to the subscribers on all nodes.
        pubsub: Describes the cluster's subscriptions.
        pubsub|channels [pattern]: Lists the channels that have subscribers.
        pubsub|numpat: Counts the patterns that have subscribers.
        pubsub|numsub [channel]...: Counts the subscribers of channels.
        pubsub|shardchannels [pattern]: Lists the shard channels that have subscribers.
        pubsub|shardnumsub [channel]...: Counts the subscribers of shard channels.
        punsubscribe [pattern]...: Ends subscriptions to patterns.
        spublish channel message: Sends a message to a shard channel.
        ssubscribe channel...: Subscribes to shard channels.
        subscribe channel...: Subscribes to channels.
        sunsubscribe [channel]...: Ends subscriptions to shard channels.
        unsubscribe [channel]...: Ends subscriptions to channels.
        @scripting
        eval script numkeys [key]... [argument]...: Runs a Lua script atomically.
        eval_ro script numkeys [key]... [argument]...: Runs a Lua script that only reads.
        evalsha sha1 numkeys [key]... [argument]...: Runs a cached script.
        evalsha_ro sha1 numkeys [key]... [argument]...: Runs a cached script that only reads.
        fcall function numkeys [key]... [argument]...: Calls a function.
        fcall_ro function numkeys [key]... [argument]...: Calls a function that only reads.
        function: Manages libraries of functions.
        function|delete library: Deletes a library.
        function|dump: Returns all libraries in the format of FUNCTION RESTORE.
        function|flush [ASYNC | SYNC]: Deletes all libraries.
        function|kill: Aborts a running function.
        function|list [LIBRARYNAME pattern] [WITHCODE]: Lists the libraries.
        function|load [REPLACE] code: Adds a library.
        function|restore payload [FLUSH | APPEND | REPLACE]: Loads the result of FUNCTION DUMP.
        function|stats: Describes the running function, and counts the others.
        script: Manages the script cache.
        script|debug (YES | SYNC | NO): Has no effect.
        script|exists sha1...: Tells which scripts are cached.
        script|flush [ASYNC | SYNC]: Empties the script cache.
        script|kill: Aborts a running script.
        script|load script: Caches a script, and returns its digest.
        script|show sha1: Returns the source of a cached script.
        @connection
        auth [username] password: Logs in.
        client: Manages this node's connections.
        client|caching (YES | NO): Includes the next command in tracking, or exempts it.
        client|capa capability...: Declares what the client can handle.
        client|getname: Returns the connection's name.
        client|getredir: Returns the id of the connection that gets the invalidations.
        client|id: Returns the connection's id.
        client|import-source (id | ON | OFF): Lets the connection write for an import, also in import-mode.
        client|info: Describes the connection.
        client|kill (address | (ID id... | TYPE type | USER username | ADDR address | LADDR address | MAXAGE seconds | SKIPME (YES | NO) | IDLE seconds | NAME name | FLAGS flags | LIB-NAME name | LIB-VER version | DB index | CAPA letters | IP ip)...): Closes connections.
        client|list [(ID id... | TYPE type | USER username | ADDR address | LADDR address | MAXAGE seconds | SKIPME (YES | NO) | IDLE seconds | NAME name | FLAGS flags | LIB-NAME name | LIB-VER version | DB index | CAPA letters | IP ip)...]: Describes this node's connections.
        client|no-evict (ON | OFF): Exempts the connection from maxmemory-clients.
        client|no-touch (ON | OFF): Keeps the connection's commands from counting as uses of their keys.
        client|pause timeout [WRITE | ALL]: Holds the commands of this node's clients for some milliseconds.
        client|reply (ON | OFF | SKIP): Turns replies on or off.
        client|setinfo (LIB-NAME name | LIB-VER version): Names the client's library.
        client|setname name: Names the connection.
        client|tracking (ON | OFF) [REDIRECT id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]: Asks for invalidations of the keys that the client caches.
        client|trackinginfo: Describes the connection's tracking.
        client|unblock id [TIMEOUT | ERROR]: Ends another client's blocking command.
        client|unpause: Ends CLIENT PAUSE.
        echo message: Returns its argument.
        hello [protover [AUTH username password] [SETNAME name]]: Chooses the protocol version, and describes the server.
        ping [message]: Checks that the node replies.
        quit: Closes the connection.
        reset: Returns the connection to its initial state.
        select database: Chooses the database.
        skein.consistency [LINEARIZABLE | BOUNDED milliseconds | EVENTUAL] [CATCHUP]: Chooses how stale the connection's reads may be.
        skein.pipeline [STRICT | GROUP]: Chooses whether the connection's pipelined commands keep their order across groups.
        skein.once session sequence command [argument]...: Executes a command exactly once, however often it is sent.
        skein.proxy secret subcommand [argument]...: Lets the node's HTTP gateway and etcd front end act for their callers.
        skein.session: Manages the sessions of SKEIN.ONCE.
        skein.session|open [WINDOW count]: Opens a session for SKEIN.ONCE.
        skein.strict: Ties the connection's login to its credentials, for gateways.
        skein.tag id [TRACE token] [NOREPLY]: Gives the next command a request id for the slow log, and can report its phases.
        @server
        acl: Manages the cluster's users.
        acl|cat [category]: Lists the categories of commands, or the commands of one.
        acl|deluser username...: Deletes users.
        acl|dryrun username command [argument]...: Tells whether a user may run a command.
        acl|genpass [bits]: Returns a random password.
        acl|getuser username: Describes a user.
        acl|list: Lists all users with their rules.
        acl|load: Replaces the users with those in this node's aclfile.
        acl|log [count | RESET]: Lists what this node has denied.
        acl|save: Writes the users to this node's aclfile.
        acl|setuser username [rule]...: Creates or changes a user on all nodes.
        acl|users: Lists the names of all users.
        acl|whoami: Returns the connection's user.
        bgrewriteaof: Like BGSAVE. Snapshots are what shortens the log.
        bgsave [SCHEDULE]: Begins snapshots of this node's groups.
        command: Describes all commands.
        command|count: Counts the commands.
        command|docs [command]...: Returns the documentation of commands.
        command|getkeys command [argument]...: Finds the keys in a command.
        command|getkeysandflags command [argument]...: Finds the keys in a command, and how it uses them.
        command|info [command]...: Returns the arity, flags and key positions of commands.
        command|list [FILTERBY (MODULE name | ACLCAT category | PATTERN pattern)]: Lists the names of commands.
        commandlog: Shows this node's slow and large commands.
        commandlog|get count (SLOW | LARGE-REQUEST | LARGE-REPLY) [WITHPHASES]: Returns the latest entries of a log.
        commandlog|len (SLOW | LARGE-REQUEST | LARGE-REPLY): Counts the entries of a log.
        commandlog|reset (SLOW | LARGE-REQUEST | LARGE-REPLY): Empties a log.
        config: Manages directives.
        config|get pattern...: Returns the values of directives.
        config|resetstat: Resets this node's statistics.
        config|rewrite: Saves the current values in this node's file.
        config|set (directive value)...: Changes directives, on all nodes if they concern the cluster.
        dbsize: Counts the keys of the database.
        debug subcommand [argument]...: Helps to test clients. See DEBUG HELP.
        failover [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]: Hands this node's leaderships to other replicas.
        flushall [ASYNC | SYNC]: Deletes all keys of all databases.
        flushdb [ASYNC | SYNC]: Deletes all keys of the database.
        info [section]...: Returns this node's state and statistics.
        lastsave: Returns the Unix time of this node's last snapshot.
        latency: Shows this node's latency spikes.
        latency|doctor: Summarizes the spikes, with advice.
        latency|graph event: Draws an event's spikes.
        latency|histogram [command]...: Returns the distribution of each command's latency.
        latency|history event: Lists an event's spikes.
        latency|latest: Returns each event's latest and worst spike.
        latency|reset [event]...: Forgets spikes.
        lolwut [VERSION version]: Draws some geese, and prints the version.
        memory: Describes this node's memory.
        memory|doctor: Checks whether the node holds more memory than it needs.
        memory|malloc-stats: Has no effect.
        memory|purge: Returns free memory to the system.
        memory|stats: Breaks down the node's memory.
        memory|usage key [SAMPLES count]: Returns the bytes that a key takes.
        module: Describes the built-in modules.
        module|list: Lists the modules of Redis whose types are built in.
        module|load path [argument]...: Always refused.
        module|loadex path [argument]...: Always refused.
        module|unload name: Always refused.
        monitor: Streams the commands of this node's clients.
        psync replid offset: Makes the connection a replica of Redis that follows the cluster.
        replconf [option value]...: Used by replicas of Redis.
        replicaof host port: Refused, except for NO ONE. See skein import.
        role: Describes the node as a master.
        save: Writes snapshots of this node's groups, and waits for them.
        shutdown [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]: Hands over this node's leaderships, and stops it.
        slaveof host port: The old name of REPLICAOF.
        hotkeys: Finds the keys that cost this node most.
        hotkeys|get: Returns the keys with the most processor time and traffic.
        hotkeys|reset: Discards the results.
        hotkeys|start METRICS count [CPU] [NET] [COUNT count] [DURATION seconds] [SAMPLE ratio] [SLOTS count slot...]: Starts to measure.
        hotkeys|stop: Stops measuring, and keeps the results.
        slowlog: Shows this node's slow commands.
        slowlog|get [count] [WITHPHASES]: Returns the latest slow commands, optionally with where their time went.
        slowlog|len: Counts the entries of the slow log.
        slowlog|reset: Empties the slow log.
        swapdb database database: Exchanges the keys of two databases.
        sync: Streams an RDB file of all keys, and then their changes.
        time: Returns this node's clock.
        @cluster
        asking: Has no effect, because no node sends ASK.
        cluster: The commands of Redis Cluster, on redirect-port.
        cluster|addslots slot...: Refused: slots move with their group.
        cluster|addslotsrange (first last)...: Refused: slots move with their group.
        cluster|bumpepoch: Refused: only elections change epochs.
        cluster|count-failure-reports node: Tells whether this node has lost its link to another.
        cluster|countkeysinslot slot: Counts the keys of a slot.
        cluster|delslots slot...: Refused: slots move with their group.
        cluster|delslotsrange (first last)...: Refused: slots move with their group.
        cluster|failover [FORCE | TAKEOVER]: Makes this node the leader of its master's groups.
        cluster|flushslots: Refused: slots move with their group.
        cluster|forget node: Removes a node.
        cluster|getkeysinslot slot count: Lists keys of a slot.
        cluster|info: Describes the cluster's state.
        cluster|keyslot name: Returns the slot of a key.
        cluster|links: Lists the links to other nodes.
        cluster|meet host port [cluster-port]: Adds a node.
        cluster|myid: Returns this node's id.
        cluster|myshardid: Returns the id of this node's shard, which is that of its master.
        cluster|nodes: Lists the nodes with their slots.
        cluster|replicas node: Lists a master's replicas.
        cluster|replicate node: Succeeds only if this node replicates that master already.
        cluster|reset [HARD | SOFT]: Succeeds only on a node that belongs to no cluster.
        cluster|saveconfig: Has no effect, because the cluster's map is in the log.
        cluster|set-config-epoch epoch: Refused: only elections change epochs.
        cluster|setslot slot state [node]: Refused: slots move with their group.
        cluster|shards: Lists the masters with their slots and replicas.
        cluster|slaves node: The old name of CLUSTER REPLICAS.
        cluster|slot-stats (SLOTSRANGE first last | ORDERBY metric [LIMIT limit] [ASC | DESC]): Counts the keys in each slot of this shard.
        cluster|slots: Lists the ranges of slots with their nodes.
        readonly: Lets this node's own replicas serve the connection's reads.
        readwrite: Ends READONLY.
        skein.archive subcommand [argument]...: Gives the archiver log entries and snapshots, and takes its progress.
        skein.ask node command [argument]...: Has another node, or ALL, execute a command about itself.
        skein.balance: Shows the load of nodes and groups, and the planned moves.
        skein.changes prefix [AFTER cursor] [COUNT count] [BLOCK milliseconds]: Returns the changes of keys with a prefix, in order.
        skein.delifsame key checksum: The last step of MIGRATE: deletes a key that has not changed.
        skein.load key staging-key count unix-time-milliseconds header piece: Stores a value's state on a standby.
        skein.digest key unix-time-milliseconds: Returns a digest of a value, without the fields that expire by then.
        skein.drain node [ON | OFF]: Moves all replicas away from a node, or stops doing so.
        skein.events [seconds]: Lists this node's recent events.
        skein.feed verb [argument]...: Only nodes send this.
        skein.forget node: Removes a node from the cluster.
        skein.groups: Lists the Raft groups.
        skein.health [WITHREASONS]: Returns the cluster's health in one word, or with the reasons for it.
        skein.hotkeys: Lists the keys that this node's clients use most.
        skein.import (BEGIN | RENEW id | END id | ENDED): Manages the id that shuts out earlier importers.
        skein.largest cursor: Lists the largest keys of one page of a scan.
        skein.meet host port [cluster-port]: Adds a node to the cluster.
        skein.metrics [seconds]: Returns this node's load over the last minutes or hours.
        skein.merge group other: Merges two adjacent groups into a new one.
        skein.nodes: Lists the nodes.
        skein.range first last [LIMIT limit] [REV]: Lists keys in the order of their names.
        skein.ready: Succeeds if clients should use this node.
        skein.retain prefix milliseconds bytes: Only nodes send this.
        skein.scopes: Tells for each directive whether it is set for the cluster, for a node, or at a restart.
        skein.snapshot: Gives skein backup access to snapshots.
        skein.snapshot|cut: Asks for a cut for the archive, even if nothing has changed.
        skein.snapshot|expect group name: Prepares a snapshot at a mark.
        skein.snapshot|mark name: Marks a consistent cut in all groups.
        skein.snapshot|marked group name: Describes the snapshot at a mark.
        skein.snapshot|read group index term offset count: Returns a piece of a snapshot.
        skein.snapshot|sync group: Waits until this node has all acknowledged writes of a group.
        skein.snapshot|take group [index]: Asks for a snapshot, and describes it.
        skein.split group [slot]: Splits a group in two.
        skein.standby subcommand [argument]...: Promotes a standby, and takes the progress of its follower.
        skein.status: Returns the data behind skein status.
        skein.transfer group node: Makes a node the leader of a group.
        @sentinel
        sentinel: Describes the cluster as Redis Sentinel would.
        sentinel|ckquorum name: Tells whether a failover is possible.
        sentinel|get-master-addr-by-name name: Returns the leader's address.
        sentinel|master name: Describes the leader.
        sentinel|masters: Lists the one master.
        sentinel|myid: Returns this node's id.
        sentinel|replicas name: Lists the other replicas.
        sentinel|sentinels name: Lists the other nodes.
        sentinel|slaves name: The old name of SENTINEL REPLICAS.
        """
}
