/// Counts the bytes that the calls of one port buffer.
final class Budget {
    private let bytes: SharedLimit.Share

    init(within limit: SharedLimit) { bytes = SharedLimit.Share(of: limit) }

    /// What a stream may leave unsent. It shrinks early, so that slow readers wait instead of making calls fail.
    var unsentBytesMax: Int {
        bytes.hasCapacity(scale: 0.25) ? Limits.unsentBytesMax : Limits.smallCallBytes / 4
    }

    /// Changes one call's share. Only an increase can fail.
    func change(from old: Int, to new: Int) throws(Status) {
        let scale: Double = new > Limits.smallCallBytes ? 1 : 2
        guard new <= old || bytes.hasCapacity(for: new - old, scale: scale) else {
            throw .overloaded
        }
        bytes.used += new - old
    }
}
