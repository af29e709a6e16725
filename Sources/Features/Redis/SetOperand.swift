internal import Store

/// An input of a union, an intersection or a difference: a sorted set, a set, whose members have the score 1, or a
/// missing key. Cold inputs are loaded one at a time.
struct SetOperand {
    private enum Members {
        case none
        case set(SetValue)
        case sortedSet(SortedSetValue)
    }

    private let source: LazyCollection?
    private let members: Members
    let count: Int

    static var missing: SetOperand { SetOperand() }

    private init() {
        source = nil
        members = .none
        count = 0
    }

    /// - Parameter handle: of a set or a sorted set.
    init(_ handle: KeyHandle, in keyspace: borrowing Keyspace) {
        let source = keyspace.lazyCollection(handle)
        members =
            keyspace.kind(of: handle) == .set ? .set(source.set) : .sortedSet(source.sortedSet)
        self.source = source
        count = source.count
    }

    /// Calls `body` with each member and its score. Returns false if `body` has ended that by returning false.
    @discardableResult
    func forEach(_ body: (Span<UInt8>, Double) -> Bool) -> Bool {
        var goesOn = true
        func visit(_ member: Span<UInt8>, _ score: Double) -> Bool {
            goesOn = body(member, score)
            return goesOn
        }
        withLoaded {
            switch members {
            case .none: break
            case .set(let set): set.forEach { visit($0, 1) }
            case .sortedSet(let set): set.forEach(in: 0..<count, visit)
            }
        }
        return goesOn
    }

    fileprivate var isResident: Bool { source?.isResident ?? true }

    fileprivate func withLoaded(_ body: () -> Void) {
        guard let source else { return body() }
        source.withLoaded(body)
    }

    /// The input must be resident.
    fileprivate func score(of member: Span<UInt8>) -> Double? {
        switch members {
        case .none: nil
        case .set(let set): set.contains(member) ? 1 : nil
        case .sortedSet(let set): set.score(of: member)
        }
    }
}

extension [SetOperand] {
    /// Calls `body` with the members of the first input that are in no other, until it returns false.
    func subtract(_ body: (Span<UInt8>, Double) -> Bool) {
        join(start: { $0 }, step: { score, _, other in other == nil ? score : nil }, body)
    }

    /// Calls `body` with the members that are in all inputs, until it returns false. Their scores are folded from the
    /// first input to the last.
    ///
    /// - Parameters:
    ///   - start: gets the score in the first input.
    ///   - combine: gets the result so far, the index of the next input, and the score in that.
    func intersect(
        start: (Double) -> Double = { $0 },
        combine: (Double, Int, Double) -> Double = { score, _, _ in score },
        _ body: (Span<UInt8>, Double) -> Bool
    ) {
        join(start: start, step: { score, at, other in other.map { combine(score, at, $0) } }, body)
    }

    /// Looks up each member of the first input in the others, in their order, until `step` drops it by returning nil.
    private func join(
        start: (Double) -> Double, step: (Double, Int, Double?) -> Double?,
        _ body: (Span<UInt8>, Double) -> Bool
    ) {
        guard self[0].count > 0 else { return }
        self[0].withLoaded {
            // Up to the last cold input, each gets a pass of its own, and the scores are kept by rank in between.
            let rest = 1 + (lastIndex { !$0.isResident } ?? 0)
            var scores: [Double?] = []
            if rest > 1 {
                self[0].forEach { _, score in
                    scores.append(start(score))
                    return true
                }
            }
            for at in 1..<rest {
                self[at].withLoaded {
                    var rank = 0
                    self[0].forEach { member, _ in
                        if let score = scores[rank] {
                            scores[rank] = step(score, at, self[at].score(of: member))
                        }
                        rank += 1
                        return true
                    }
                }
                guard scores.contains(where: { $0 != nil }) else { return }
            }
            var rank = -1
            self[0].forEach { member, first in
                rank += 1
                guard var score = rest > 1 ? scores[rank] : start(first) else { return true }
                for at in rest..<count {
                    guard let next = step(score, at, self[at].score(of: member)) else {
                        return true
                    }
                    score = next
                }
                return body(member, score)
            }
        }
    }
}
