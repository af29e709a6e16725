public import RESP

extension Etcd {
    /// The positions of the arguments that may be values. The request may be truncated, as in the slow log; from where it is
    /// malformed, all arguments count.
    public static func valuePositions(in request: Request) -> [Int] {
        guard request.count > 4 else { return [] }
        if request.matches(1, "import") {
            // Without an id in its place, nothing else is where it should be.
            guard request.integer(at: 3) != nil else { return Array(3..<request.count) }
            if request.matches(4, "load") {
                return Array(stride(from: 6, to: request.count, by: 6))
            }
            return request.matches(4, "end") || request.matches(4, "lease")
                || request.matches(4, "resume") || request.matches(4, "progress")
                ? [] : Array(5..<request.count)
        }
        guard
            request.matches(1, "read") || request.matches(1, "write")
                || request.matches(1, "delete")
        else { return [] }
        var at = request.matches(3, "import") ? 5 : 3
        if request.matches(3, "within"), let ranges = boundedCount(at: 4, in: request) {
            at = 5 + 2 * ranges
        }
        var values: [Int] = []
        while let compares = boundedCount(at: at, in: request) {
            at += 3
            for _ in 0..<compares where at + 4 < request.count {
                if request.matches(at + 2, "value") || request.integer(at: at + 4) == nil {
                    values.append(at + 4)
                }
                at += 5
            }
            while at < request.count, let length = operationLength(at: at, in: request) {
                if request.matches(at, "put") { values.append(at + 2) }
                at += length
            }
            guard at < request.count, request.matches(at, "txn") else { break }
            at += 1
        }
        return values + stride(from: at, to: request.count, by: 1)
    }

    /// A count of items that follow, reduced to what the rest of the request could hold.
    private static func boundedCount(at position: Int, in request: Request) -> Int? {
        guard position < request.count, let count = request.integer(at: position), count >= 0 else {
            return nil
        }
        return min(Int(count), request.count - position)
    }

    /// In arguments; nil unless it is a RANGE, PUT or DEL.
    private static func operationLength(at position: Int, in request: Request) -> Int? {
        request.matches(position, "range")
            ? 6 : request.matches(position, "put") ? 5 : request.matches(position, "del") ? 4 : nil
    }
}
