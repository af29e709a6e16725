public import Commands
public import Store

extension BloomFilters: Feature {
    public static var module: (name: String, category: CommandCategories)? { ("bf", .bloom) }
    public static var valueTypes: [CompositeType] { [BloomValue.storedType] }

    /// The commands of Bloom filters, with the facts of Redis 8.
    public static let commands: [CommandSpec] = [
        write("bf.reserve", arity: -4, .fast, .insert, reserve),
        write("bf.add", arity: 3, [], .readAndUpdate, add),
        write("bf.madd", arity: -3, [], .readAndUpdate, madd),
        write("bf.insert", arity: -4, [], .readAndUpdate, insert),
        write("bf.loadchunk", arity: 4, [], .update, loadchunk),
        read("bf.exists", arity: 3, exists),
        read("bf.mexists", arity: -3, mexists),
        read("bf.card", arity: 2, card),
        read("bf.info", arity: -2, info),
        read("bf.debug", arity: 2, debug),
        read("bf.scandump", arity: 3, scandump),
    ]

    private static func write(
        _ name: StaticString, arity: Int, _ flags: CommandFlags, _ keys: KeySpecs,
        _ handler: CommandHandler?
    ) -> CommandSpec {
        CommandSpec(
            name, arity: arity, [.write, .denyoom, .module, flags], .bloom, keys: keys, handler
        ).with(.charged)
    }

    private static func read(_ name: StaticString, arity: Int, _ handler: CommandHandler?)
        -> CommandSpec
    {
        CommandSpec(name, arity: arity, [.readonly, .module, .fast], .bloom, keys: .read, handler)
    }
}

extension BloomFilters {
    public static let documentation = """
        @bf
        bf.add key item: Adds an item to a Bloom filter, which it creates if need be.
        bf.card key: Returns the number of items that a Bloom filter has counted as new.
        bf.debug key: Describes each layer of a Bloom filter.
        bf.exists key item: Tells whether an item may be in a Bloom filter.
        bf.info key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]: Describes a Bloom filter.
        bf.insert key [CAPACITY capacity] [ERROR rate] [EXPANSION factor] [NOCREATE] [NONSCALING] ITEMS item...: Adds items to a Bloom filter, with options for creating it.
        bf.loadchunk key cursor data: Restores a chunk from BF.SCANDUMP.
        bf.madd key item...: Adds items to a Bloom filter, which it creates if need be.
        bf.mexists key item...: Tells for each item whether it may be in a Bloom filter.
        bf.reserve key rate capacity [EXPANSION factor] [NONSCALING]: Creates an empty Bloom filter.
        bf.scandump key cursor: Returns the next chunk of a Bloom filter.
        """
}
