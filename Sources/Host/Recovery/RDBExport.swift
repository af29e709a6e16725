internal import Bytes
public import Commands

/// Turns the snapshots of a backup into one RDB file, as `SnapshotContents` reads them: `skein export`.
public final class RDBExport {
    public private(set) var totals = RDBTotals()
    private var file: RDBWriter
    private var hasLibraries = false
    private let output: (Span<UInt8>) -> Void

    /// - Parameter output: gets the file's bytes, in order.
    public init(_ dialect: DumpDialect, output: @escaping (Span<UInt8>) -> Void) {
        (file, self.output) = (RDBWriter(dialect), output)
    }

    /// Call this after the last snapshot.
    public func finish() {
        let end = file.finish()
        output(end.readable)
    }

    func write(keysOf context: borrowing CommandContext) {
        var totals = totals
        context.writeRecords(file.dialect, &totals, write)
        self.totals = totals
    }

    /// All groups have the same libraries, so only the first call writes them.
    func write(librariesOf context: borrowing CommandContext) {
        guard !hasLibraries else { return }
        hasLibraries = true
        let records = context.libraryRecords
        write(records.span)
    }

    private func write(_ records: Span<UInt8>) {
        let bytes = file.write(records)
        output(bytes.readable)
    }
}
