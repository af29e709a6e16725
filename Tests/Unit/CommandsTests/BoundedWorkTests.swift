import Testing

@testable import Commands

/// The number of elements that a logged command may examine is limited.
@Suite struct `Bounded work` {
    @Test func `a logged command that would examine too many elements fails and changes nothing`() {
        let run = Runner()
        _ = run("SADD", "a", "1", "2", "3")
        _ = run("SADD", "b", "3", "4")
        _ = run("RPUSH", "l", "1", "2", "3")
        let error =
            "-ERR The command or its transaction would look at more than 67108864 elements\r\n"
        for words in [
            ["SINTERSTORE", "c", "a", "b"], ["SUNIONSTORE", "c", "a", "b"],
            ["SDIFFSTORE", "c", "a", "b"], ["LREM", "l", "0", "1"],
            ["LINSERT", "l", "BEFORE", "1", "0"], ["ZUNIONSTORE", "c", "2", "a", "b"],
            ["ZINTERSTORE", "c", "2", "a", "b"], ["ZDIFFSTORE", "c", "2", "a", "b"],
            ["COPY", "a", "c"], ["SORT", "a", "STORE", "c"],
        ] {
            run.context.lookedAt = CommandContext.lookedAtMax - 2
            #expect(run.run(words.map { Array($0.utf8) }) == error, "\(words)")
        }
        #expect(run("EXISTS", "c") == ":0\r\n")
        #expect(run("LLEN", "l") == ":3\r\n")
        // Commands that need not examine elements still work, whatever came before them in the
        // transaction.
        run.context.lookedAt = CommandContext.lookedAtMax
        #expect(run("RPUSH", "l", "4") == ":4\r\n")
        run.context.lookedAt = 0
        #expect(run("SINTERSTORE", "c", "a", "b") == ":1\r\n")
    }

    @Test func `64 bytes of a bitmap count as an element`() {
        let run = Runner()
        _ = run("SETRANGE", "a", "6399", "x")
        run.context.lookedAt = CommandContext.lookedAtMax - 201
        #expect(run("BITOP", "OR", "b", "a", "a").hasPrefix("-ERR The command or its"))
        #expect(run("EXISTS", "b") == ":0\r\n")
        run.context.lookedAt = CommandContext.lookedAtMax - 202
        #expect(run("BITOP", "OR", "b", "a", "a") == ":6400\r\n")
    }

    @Test func `a distance counts as four elements`() {
        let run = Runner()
        _ = run("GEOADD", "a", "4.48", "51.92", "Rotterdam", "4.36", "52.01", "Delft")
        let search = [
            "GEOSEARCHSTORE", "b", "a", "FROMMEMBER", "Delft", "BYRADIUS", "50", "km",
        ].map { Array($0.utf8) }
        // The bytes of the result count as one more.
        run.context.lookedAt = CommandContext.lookedAtMax - 8
        #expect(run.run(search).hasPrefix("-ERR The command or its"))
        #expect(run("EXISTS", "b") == ":0\r\n")
        run.context.lookedAt = CommandContext.lookedAtMax - 9
        #expect(run.run(search) == ":2\r\n")
    }
}
