internal import ArchiveFormat

/// The retention that is in force, as the object `retention` records it.
///
/// Any administrator can lower the directives over the network, and deleted history cannot be brought back. So a longer
/// retention applies at once, and a shorter one after a day, or after the time that the present one keeps if that is shorter.
struct RetentionRecord: Equatable {
    /// The window, the number of backups, their spacing, and 1 for `keepsVerified`. In each, a higher value keeps more.
    typealias Limits = SIMD4<Int64>

    private static let delayMillisecondsMax: Int64 = 86_400_000

    /// Keeps everything: for an archive whose record is lost.
    static let unknown = RetentionRecord(inForce: [.max, 1, 0, 0])

    var inForce: Limits
    /// A shorter retention, and when it applies, in milliseconds since 1970; 0 if there is none.
    var pending = Limits.zero
    var pendingUntil: Int64 = 0

    /// The record after the directives were found to have these values.
    func adopting(_ wanted: Limits, date: Int64) -> RetentionRecord {
        let longer = pointwiseMax(inForce, wanted)
        if longer == wanted || wanted == pending && date >= pendingUntil {
            return RetentionRecord(inForce: wanted)
        }
        let bounded = pointwiseMin(inForce, Limits(repeating: Self.delayMillisecondsMax))
        let (window, backups, spacing) = (bounded[0], bounded[1], bounded[2])
        let delay = min(max(window, (backups - 1) * 2 * spacing), Self.delayMillisecondsMax)
        return RetentionRecord(
            inForce: longer, pending: wanted,
            pendingUntil: wanted == pending ? pendingUntil : date + delay)
    }

    var encoded: [UInt8] {
        let numbers = [inForce, pending].flatMap { [$0.x, $0.y, $0.z, $0.w] } + [pendingUntil]
        return Array(numbers.map { "\($0)" }.joined(separator: " ").utf8)
    }
}

extension RetentionRecord {
    init?(decoding text: String) {
        let numbers = text.split(separator: " ").compactMap { Int64($0) }.filter { $0 >= 0 }
        guard numbers.count == 9, numbers[0] > 0, numbers[1] > 0 else { return nil }
        self.init(
            inForce: Limits(numbers[0..<4]), pending: Limits(numbers[4..<8]),
            pendingUntil: numbers[8])
    }
}

extension Retention {
    var limits: RetentionRecord.Limits {
        get { [windowMilliseconds, Int64(backupsMin), spacingMilliseconds, keepsVerified ? 1 : 0] }
        set {
            (windowMilliseconds, backupsMin) = (newValue[0], Int(newValue[1]))
            (spacingMilliseconds, keepsVerified) = (newValue[2], newValue[3] > 0)
        }
    }
}
