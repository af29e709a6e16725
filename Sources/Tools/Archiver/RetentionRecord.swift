internal import ArchiveFormat

/// The retention that is in force, as the object `retention` records it.
///
/// Any administrator can lower the directives over the network, and deleted history cannot be brought back. So a longer
/// retention applies at once, and a shorter one after a day, or after the time that the present one keeps if that is shorter.
struct RetentionRecord: Equatable {
    /// The fields of `Retention`. In each, a higher value keeps more.
    struct Limits: Equatable {
        var window: Int64 = 0, backups: Int64 = 0, spacing: Int64 = 0
        var keepsVerified = false

        /// Keeps what either keeps.
        func union(_ other: Limits) -> Limits {
            Limits(
                window: max(window, other.window), backups: max(backups, other.backups),
                spacing: max(spacing, other.spacing),
                keepsVerified: keepsVerified || other.keepsVerified)
        }
    }

    private static let delayMillisecondsMax: Int64 = 86_400_000

    /// Keeps everything: for an archive whose record is lost.
    static let unknown = RetentionRecord(inForce: Limits(window: .max, backups: 1))

    var inForce: Limits
    /// A shorter retention, and when it applies, in milliseconds since 1970; 0 if there is none.
    var pending = Limits()
    var pendingUntil: Int64 = 0

    /// The record after the directives were found to have these values.
    func adopting(_ wanted: Limits, date: Int64) -> RetentionRecord {
        let longer = inForce.union(wanted)
        if longer == wanted || wanted == pending && date >= pendingUntil {
            return RetentionRecord(inForce: wanted)
        }
        func bounded(_ value: Int64) -> Int64 { min(value, Self.delayMillisecondsMax) }
        let delay = bounded(
            max(inForce.window, bounded(inForce.backups - 1) * 2 * bounded(inForce.spacing)))
        return RetentionRecord(
            inForce: longer, pending: wanted,
            pendingUntil: wanted == pending ? pendingUntil : date + delay)
    }

    var encoded: [UInt8] {
        let numbers: [Int64] =
            [inForce, pending].flatMap {
                [$0.window, $0.backups, $0.spacing, $0.keepsVerified ? 1 : 0]
            } + [pendingUntil]
        return Array(numbers.map { "\($0)" }.joined(separator: " ").utf8)
    }
}

extension RetentionRecord {
    init?(decoding text: String) {
        let numbers = text.split(separator: " ").compactMap { Int64($0) }.filter { $0 >= 0 }
        guard numbers.count == 9, numbers[0] > 0, numbers[1] > 0 else { return nil }
        func limits(at start: Int) -> Limits {
            Limits(
                window: numbers[start], backups: numbers[start + 1], spacing: numbers[start + 2],
                keepsVerified: numbers[start + 3] > 0)
        }
        self.init(
            inForce: limits(at: 0), pending: limits(at: 4),
            pendingUntil: numbers[8])
    }
}

extension Retention {
    var limits: RetentionRecord.Limits {
        get {
            .init(
                window: windowMilliseconds, backups: Int64(backupsMin),
                spacing: spacingMilliseconds, keepsVerified: keepsVerified)
        }
        set {
            (windowMilliseconds, backupsMin) = (newValue.window, Int(newValue.backups))
            (spacingMilliseconds, keepsVerified) = (newValue.spacing, newValue.keepsVerified)
        }
    }
}
