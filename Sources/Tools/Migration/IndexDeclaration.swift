import Commands
import RESP
public import Replay
import Replication
public import Search
internal import Slots
import Store
public import ToolSupport

/// A secondary index, as the commands that create it describe it.
public struct IndexDeclaration {
    public let name: [UInt8]
    /// The arguments of `FT.CREATE` that follow the index name.
    let arguments: Words
    var aliases: Words = []

    /// The command that creates it, without the aliases.
    public var creation: Words { words("FT.CREATE") + [name] + arguments }
}

extension IndexCatalog {
    public var declarations: [IndexDeclaration] {
        entries.map {
            IndexDeclaration(
                name: $0.name, arguments: $0.definition.arguments, aliases: aliases(of: $0.name))
        }
    }
}

extension ClusterReplay {
    /// The primary catalog.
    public var indexCatalog: IndexCatalog {
        keyGroups.first { $0.slots?.first.raw == 0 }?
            .withContext { $0.keyspace[IndexCatalog.self] } ?? IndexCatalog()
    }
}

extension ImportTarget {
    /// The cluster's indexes.
    public func indexes() throws -> [IndexDeclaration] { try retrying(Self.indexes) }

    /// Makes the cluster's indexes and aliases equal to these. An index whose definition is the same keeps its data.
    public func setIndexes(_ wanted: [IndexDeclaration]) throws {
        let arguments = Dictionary(wanted.map { ($0.name, $0.arguments) }) { first, _ in first }
        let aliases = Set(wanted.flatMap(\.aliases))
        // These commands cannot be repeated, so each attempt derives them from the present state.
        try retrying { node in
            var (kept, commands) = ([[UInt8]: Words](), [Words]())
            for old in try Self.indexes(through: node) {
                guard arguments[old.name] == old.arguments else {
                    commands.append(words("FT.DROPINDEX") + [old.name])
                    continue
                }
                kept[old.name] = old.aliases
                commands += Set(old.aliases).subtracting(aliases).map {
                    words("FT.ALIASDEL") + [$0]
                }
            }
            for index in wanted {
                if kept[index.name] == nil { commands.append(index.creation) }
                commands += Set(index.aliases).subtracting(kept[index.name] ?? []).map {
                    words("FT.ALIASUPDATE") + [$0, index.name]
                }
            }
            _ = try Self.call(commands, node)
        }
    }

    private static func indexes(through node: NodeConnection) throws -> [IndexDeclaration] {
        let names = try call([words("FT._LIST")], node)[0].elements.compactMap(\.bytes)
        return zip(names, try call(names.map { words("FT.INFO") + [$0] }, node)).map {
            IndexDeclaration(
                name: $0, arguments: $1["create_arguments"].elements.compactMap(\.bytes),
                aliases: $1["aliases"].elements.compactMap(\.bytes))
        }
    }

    private static func call(_ commands: [Words], _ node: NodeConnection) throws -> [ParsedReply] {
        let all = [words("SELECT", "0")] + commands
        let replies = try node.call(all: all)
        for (reply, command) in zip(replies, all) { try check(reply, of: command) }
        return Array(replies.dropFirst())
    }
}

extension ParsedReply {
    /// A string of either kind, or the digits of an integer; otherwise empty.
    var word: [UInt8] {
        switch self {
        case .bulk(let bytes): bytes
        case .simple(let text): Array(text.utf8)
        case .integer(let number): Array("\(number)".utf8)
        default: []
        }
    }

    /// The value of a name in an array of names and values; null if there is none.
    subscript(name: String) -> ParsedReply {
        let (fields, name) = (elements, Array(name.utf8))
        return stride(from: 1, to: fields.count, by: 2).first { fields[$0 - 1].word == name }
            .map { fields[$0] } ?? .null
    }
}
