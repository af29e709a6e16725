internal import Bytes

/// Which commands are new, within a batch that is not logged yet: what the deduplication table will say
/// when the batch is applied.
struct AdmittedCommands {
    private var origins: [(origin: Origin, finished: NumberSet)] = []

    private func position(of origin: Origin) -> Int? {
        for at in origins.indices where origins[at].origin == origin { return at }
        return nil
    }

    /// Takes note of a run's header, as `DeduplicationTable.confirm` does.
    mutating func confirm(_ header: RunHeader, _ table: borrowing DeduplicationTable) {
        let origin = header.origin
        if let at = position(of: origin) {
            origins[at].finished.formUnion(header.replied)
            return
        }
        let isOutdated = origins.contains {
            $0.origin.node == origin.node && $0.origin.boot > origin.boot
        }
        guard !isOutdated, var finished = table.finished(of: origin) else { return }
        finished.formUnion(header.replied)
        origins.removeAll { $0.origin.node == origin.node }
        origins.append((origin, finished))
    }

    /// Whether a command will be executed.
    func isNew(_ number: UInt64, after previous: UInt64, of origin: Origin) -> Bool {
        guard let at = position(of: origin), !origins[at].finished.contains(number) else {
            return false
        }
        return previous == 0 || origins[at].finished.contains(previous)
    }

    /// A new command is logged, and so will be finished.
    mutating func finish(_ number: UInt64, of origin: Origin) {
        guard let at = position(of: origin) else { invariantFailed("a new command of nobody") }
        origins[at].finished.insert(number..<number + 1)
    }
}
