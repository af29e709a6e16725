internal import Search

/// A row on its way through the pipeline.
struct Record {
    /// By column.
    var values: [Value]
    /// What `LOAD *` has loaded: names and values in turn.
    var fields: [[UInt8]] = []
    /// Unique among a stage's records. It orders those that nothing else does, so that no result depends on the order in
    /// which the groups reply.
    var origin: Value

    var byteCount: Int {
        values.reduce(96 + origin.byteCount) { $0 + $1.byteCount }
            + fields.reduce(0) { $0 + 56 + $1.count }
    }
}
