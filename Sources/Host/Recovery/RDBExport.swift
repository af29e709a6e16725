internal import Bytes
internal import Commands
public import RDB
public import Store

/// Turns the snapshots of a backup into one RDB file, as `SnapshotContents` reads them: `skein export`.
public final class RDBExport {
    private final class File {
        var writer: RDBWriter
        let output: (Span<UInt8>) -> Void

        init(_ writer: RDBWriter, _ output: @escaping (Span<UInt8>) -> Void) {
            self.writer = writer
            self.output = output
        }

        func write(_ records: Span<UInt8>) {
            let bytes = writer.write(records)
            output(bytes.readable)
        }
    }

    /// Set them before the first data group is read.
    public var decisions = Decisions()
    let converter: RDBConverter
    private let file: File
    private var hasLibraries = false

    /// - Parameter output: gets the file's bytes, in order.
    public init(_ dialect: DumpDialect, output: @escaping (Span<UInt8>) -> Void) {
        let file = File(RDBWriter(dialect), output)
        self.file = file
        converter = RDBConverter(dialect) { file.write($0) }
    }

    public var totals: RDBTotals { converter.totals }
    /// Called after each group with its keyspace, which still has the parts that an RDB file cannot hold.
    public var inspectRest: (borrowing Keyspace) -> Void = { _ in }

    /// Call this after the last snapshot.
    public func finish() {
        let end = file.writer.finish()
        file.output(end.readable)
    }

    /// All groups have the same libraries, so only the first call writes them.
    func write(librariesOf context: borrowing CommandContext) {
        inspectRest(context.keyspace)
        guard !hasLibraries else { return }
        hasLibraries = true
        let records = context.libraryRecords
        file.write(records.span)
    }
}
