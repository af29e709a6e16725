public import RESP
internal import Store

extension CommandSpec {
    /// By `id`: whether the command looks at the values of its keys, and not only at the keys themselves.
    private static let readsValuesByID: [Bool] = CommandTable.all.map { spec in
        let name = spec.name.description
        if ["dump", "copy", "object|encoding", "skein.digest", "skein.load"].contains(name) {
            return true
        }
        guard spec.categories.isDisjoint(with: [.keyspace, .transaction, .stream]),
            !["memory|usage", "strlen"].contains(name)
        else { return false }
        return [spec.keys.first, spec.keys.second].contains {
            $0?.flags.isDisjoint(with: [.ro, .rw, .access]) == false
        }
    }

    private static let setID = CommandTable.all.first { $0.name.description == "set" }!.id

    /// Whether the command is likely to need the values of its keys. A wrong guess costs a needless or a blocking load.
    func readsValues(_ request: Request) -> Bool {
        guard id == Self.setID else { return Self.readsValuesByID[id] }
        for at in 3..<request.count where VariableKeyFlags.readsOldValue(request, option: at) {
            return true
        }
        return false
    }
}

extension CommandContext {
    /// Starts to load the cold values that a command names and will need. Returns the bytes that it would have to wait
    /// for now. Keys that only turn up during execution, in SORT's patterns or in a script, are not covered.
    public func requestValues(of request: Request, _ spec: CommandSpec, in database: Int) -> Int {
        guard keyspace.mayHaveColdValues else { return 0 }
        if spec.traits.contains(.loadsOwnValues) {
            return spec.feature.requestValues(of: request, self, in: database)
        }
        guard spec.readsValues(request) else { return 0 }
        var bytes = 0
        spec.keys.forEachKey(of: request) {
            bytes += keyspace.requestValue(of: request[$0], in: database)
        }
        return bytes
    }
}
