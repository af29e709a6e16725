internal import NodeCore
internal import Slots

/// The arguments of HOTKEYS START.
struct KeyProfileOptions {
    private(set) var ranksByTime = false
    private(set) var ranksByBytes = false
    /// How many keys are reported.
    private(set) var count = 10
    private(set) var seconds: Int?
    /// One in this many commands is sampled.
    private(set) var ratio = 1
    /// Nil for all.
    private(set) var slots: Set<Int>?

    var slotRanges: [ClosedRange<Int>] {
        guard let slots else { return [0...HashSlot.count - 1] }
        let sorted = slots.sorted()
        let firsts = sorted.filter { !slots.contains($0 - 1) }
        return zip(firsts, sorted.filter { !slots.contains($0 + 1) }).map { $0...$1 }
    }

    /// Returns the error, if any.
    mutating func parse(_ request: NodeRequest, isInClusterMode: Bool) -> String? {
        guard request.count >= 4, request.word(2) == "metrics" else {
            return "ERR METRICS parameter is required"
        }
        guard let metrics = request.number(3, in: 1...2) else {
            return "ERR METRICS count must be > 0 and <= 2"
        }
        var at = 4 + metrics
        guard at <= request.count else {
            return "ERR METRICS count does not match number of metric types provided"
        }
        let names = (4..<at).map(request.word)
        (ranksByTime, ranksByBytes) = (names.contains("cpu"), names.contains("net"))
        guard ranksByTime || ranksByBytes else {
            return "ERR METRICS no valid metrics passed. Supported: CPU|NET"
        }
        guard Set(names).count == metrics else {
            return "ERR METRICS \(names[0].uppercased()) defined more than once!"
        }
        while at + 1 < request.count {
            switch request.word(at) {
            case "count":
                guard let number = request.number(at + 1, in: 1...64) else {
                    return "ERR COUNT must be between 1 and 64"
                }
                count = number
            case "duration":
                seconds = request.number(at + 1, in: 1...1_000_000)
                if seconds == nil { return "ERR DURATION must be between 1 and 1000000" }
            case "sample":
                guard let number = request.number(at + 1, in: 1...Int(Int32.max)) else {
                    return "ERR SAMPLE ratio must be positive"
                }
                ratio = number
            case "slots":
                guard isInClusterMode else {
                    return "ERR SLOTS parameter cannot be used in non-cluster mode"
                }
                if let error = parseSlots(request, countAt: at + 1) { return error }
                at += slots?.count ?? 0
            default: return "ERR syntax error"
            }
            at += 2
        }
        return at == request.count ? nil : "ERR syntax error"
    }

    private mutating func parseSlots(_ request: NodeRequest, countAt at: Int) -> String? {
        guard slots == nil else { return "ERR SLOTS parameter already specified" }
        guard let count = request.number(at, in: 1...HashSlot.count) else {
            return "ERR SLOTS count must be between 1 and \(HashSlot.count)"
        }
        guard at + count < request.count else { return "ERR not enough slot numbers provided" }
        var chosen: Set<Int> = []
        for position in at + 1...at + count {
            guard let slot = request.number(position, in: 0...HashSlot.count - 1) else {
                return "ERR Invalid or out of range slot"
            }
            guard chosen.insert(slot).inserted else { return "ERR duplicate slot number" }
        }
        slots = chosen
        return nil
    }
}

extension NodeRequest {
    fileprivate func number(_ position: Int, in range: ClosedRange<Int>) -> Int? {
        integer(position).flatMap { range.contains(Int($0)) ? Int($0) : nil }
    }
}
