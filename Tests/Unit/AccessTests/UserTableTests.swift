import Access
import Bytes
import Testing

/// `scripts/test differential --acl` compares rules with Redis's. These are the properties that Redis does not have.
@Suite struct UserTableTests {
    private func words(_ text: String) -> [Word] {
        text.split(separator: " ").map { Array($0.utf8) }
    }

    private let name = Array("app".utf8)

    @Test func `a user means the same after it was stored, whatever the default for channels`()
        throws
    {
        let rules = words(
            "on off >a >b <a nopass reset ~* %RW~* ~a* %R~b* %W~a) resetkeys &* &a* resetchannels +@all -@all +@read -@write "
                + "-get +set +config|get -config +select|0 +select -select ( ) (+get ~b*) (&a* +publish) clearselectors"
        )
        let commands = [
            "get a1", "get b1", "set a1 x", "set b1 x", "select 0", "select 1", "config get x",
            "config set x y",
            "publish a1 x", "publish b1 x", "sort a1 get b*",
        ].map(words)
        var random = SeededGenerator(seed: 1)
        var table = UserTable()
        var permitted = 0
        for _ in 0..<5000 {
            let chosen = (0...random.below(3)).map { _ in
                rules[Int(random.below(UInt64(rules.count)))]
            }
            guard (try? table.set(name, chosen, hasAllChannels: random.below(2) == 0)) != nil else {
                continue
            }
            let copy = try UserTable(decoding: table.encoded)
            try #require(copy.encoded == table.encoded)
            let denials = commands.map { table[name]?.denial(of: $0) }
            try #require(commands.map { copy[name]?.denial(of: $0) } == denials)
            permitted += denials.count { $0 == nil }
        }
        #expect(permitted > 1000)
    }

    @Test(arguments: [
        ("shop: shop;", true), ("shop:a shop:b", true), ("shop: shop<", false),
        ("shoo shop;", false),
        ("cart: cart;", false), ("log: log;", false),
    ]) func `a range needs a read pattern that covers it`(range: String, isPermitted: Bool) throws {
        var table = UserTable()
        try table.set(name, words("+@all %R~shop:* ~cart:?* %W~log:*"))
        #expect((table[name]?.denial(of: words("skein.range " + range)) == nil) == isPermitted)
    }

    @Test(arguments: [
        ("~* +get", true), ("allkeys +@all", true), ("%R~a* +@all", true),
        ("%W~* ~b* +@all", false),
    ])
    func `a user knows the names of the keys that it may read`(rules: String, mayRead: Bool) throws
    {
        var table = UserTable()
        try table.set(name, words(rules))
        #expect(table[name]?.mayRead(name.span) == mayRead)
    }

    @Test func `a script whose user was deleted may do nothing`() throws {
        var table = UserTable()
        try table.set(name, words("+get ~*"))
        let number = try #require(table[name]).number
        #expect(table.user(numbered: number).denial(of: words("get a")) == nil)
        _ = table.remove(name)
        #expect(table.user(numbered: number).denial(of: words("get a")) != nil)
    }
}
