/// Counts the bytes that all calls buffer.
final class Budget {
    private(set) var bytes = 0

    /// What a stream may leave unsent. It shrinks early, so that slow readers wait instead of making calls fail.
    var unsentBytesMax: Int {
        bytes < Limits.bufferedBytesMax / 4 ? Limits.unsentBytesMax : Limits.smallCallBytes / 4
    }

    /// Changes one call's share. Only an increase can fail.
    func change(from old: Int, to new: Int) throws(Status) {
        let limit = Limits.bufferedBytesMax * (new > Limits.smallCallBytes ? 1 : 2)
        guard new <= old || bytes + new - old <= limit else { throw .overloaded }
        bytes += new - old
    }
}
