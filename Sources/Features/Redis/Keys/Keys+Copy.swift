internal import Bytes
internal import Commands
internal import RESP
internal import Store

// COPY and MOVE. Both databases of a key are in its group.
extension Keys {
    static func copy(_ context: inout CommandContext, _ request: borrowing Request) {
        var database = context.database
        var replaces = false
        var position = 3
        while position < request.count {
            if request.matches(position, "replace") {
                replaces = true
            } else if request.matches(position, "db"), position + 1 < request.count {
                position += 1
                guard let given = context.databaseNumber(request, position) else { return }
                database = given
            } else {
                return context.reply.error(ErrorText.syntax)
            }
            position += 1
        }
        guard database != context.database || !request[1].hasSameBytes(as: request[2]) else {
            return context.reply.error(ErrorText.sameObject)
        }
        guard context.find(request[1]) != nil else { return context.reply.integer(0) }
        let isTaken = context.exists(request[2], in: database)
        // Looking for the other key may have removed it, which makes earlier handles stale.
        guard !isTaken || replaces, let source = context.find(request[1]) else {
            return context.reply.integer(0)
        }
        guard context.mayLookAt(context.keyspace.copyingEffort(source)) else { return }
        let bytes = context.keyspace.logicalBytes(source)
        guard context.mayStore(bytes, at: request[2], in: database) else { return }
        context.keyspace.copy(source, to: request[2], in: database)
        context.events?.add(.new, "new", request[2], in: database)
        context.announce(.generic, "copy_to", request[2], in: database)
        context.noteChange(of: request[2], in: database)
        context.reply.integer(1)
    }

    static func move(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let database = context.databaseNumber(request, 2) else { return }
        guard database != context.database else {
            return context.reply.error(ErrorText.sameObject)
        }
        guard context.find(request[1]) != nil, !context.exists(request[1], in: database),
            let source = context.find(request[1])
        else { return context.reply.integer(0) }
        context.keyspace.move(source, to: database)
        context.events?.add(.new, "new", request[1], in: database)
        context.note(.generic, "move_from", request[1])
        context.announce(.generic, "move_to", request[1], in: database)
        context.noteChange(of: request[1], in: database)
        context.reply.integer(1)
    }
}

extension CommandContext {
    /// Whether a key of any database is alive.
    fileprivate mutating func exists(_ key: Span<UInt8>, in other: Int) -> Bool {
        let own = database
        database = other
        defer { database = own }
        return find(key) != nil
    }

    /// Parses a database's number. Writes the error reply and returns nil if there is none.
    fileprivate mutating func databaseNumber(_ request: borrowing Request, _ position: Int) -> Int?
    {
        guard let number = integer(request, position) else { return nil }
        guard Int32(exactly: number) != nil else {
            return refuse(
                "ERR value is out of range, value must between -2147483648 and 2147483647")
        }
        guard number >= 0, number < Int64(Keyspace.databaseCount) else {
            return refuse(ErrorText.noSuchDatabase)
        }
        return Int(number)
    }
}
