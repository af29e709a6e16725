public import Commands
internal import RESP
internal import Store

extension CommandSpec {
    /// Whether `import-mode` keeps ordinary clients from sending it.
    public var changesKeys: Bool {
        isWrite && !flags.contains(.readonly) && !flags.contains(.admin) && script != .loadScript
            && !hasOwnNamespace
    }

    public static let importModeError: StaticString =
        "READONLY You can't write while data is being imported (import-mode)."
}

// A client's node refuses writes in `import-mode`, but one that was frozen or partitioned does not know the mode yet. So the groups
// refuse them too, from the entry on that logs the mode. A cut-over relies on that.
extension CommandContext {
    /// Without an id, the groups could not tell an importer from other clients.
    private var acceptsOnlyImporter: Bool {
        keyspace.limits.expiry == .suspended && keyspace.limits.importID > 0
    }

    /// Whether the request may not be executed, because of `import-mode` or `ImportFence`. If so, this writes the error reply.
    ///
    /// - Parameter admitsScripts: whether its scripts will be kept from writing.
    mutating func refusesForImport(
        _ request: Request, _ kind: CommandKind, admitsScripts: Bool = false
    ) -> Bool {
        refusesForImport {
            var changesKeys = false
            kind.forEachCommand(of: request, database: 0) { _, spec, _ in
                if spec.changesKeys, !(admitsScripts && spec.runsScript) { changesKeys = true }
            }
            return changesKeys
        }
    }

    /// Whether `import-mode` or `ImportFence` forbids the operations of a transaction step. If so, this writes the
    /// error reply.
    mutating func refusesForImport(operations: Span<UInt8>) -> Bool {
        refusesForImport {
            var changesKeys = false
            Operation.forEach(in: operations) { operation, _, spec, _ in
                if operation.use.isKept, spec.changesKeys { changesKeys = true }
            }
            return changesKeys
        }
    }

    @inline(__always)
    private mutating func refusesForImport(changesKeys: () -> Bool) -> Bool {
        guard importID == 0 else { return refusesImporter() }
        guard acceptsOnlyImporter, changesKeys() else { return false }
        reply.error(CommandSpec.importModeError)
        return true
    }
}
