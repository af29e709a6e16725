internal import RESP

/// Rules 3, 5 and 6: why revisions exist that nobody was told about, why leases are gone, and why calls have failed.
extension EtcdChecker {
    private enum Cause: Hashable {
        /// The position of a call of unknown outcome.
        case call(Int)
        case endOfLease(Int64)
    }

    /// Values are unique, but a deletion may have several possible causes. So this is a bipartite matching.
    mutating func checkCauses() throws(EtcdAnomaly) {
        let unknown = calls.indices.filter { calls[$0].outcome == .unknown }
        var possible: [Int64: [Cause]] = [:]
        var matched: [Cause: Int64] = [:]
        func match(_ revision: Int64, _ tried: inout Set<Cause>) -> Bool {
            for cause in possible[revision] ?? [] where tried.insert(cause).inserted {
                if let rival = matched[cause], !match(rival, &tried) { continue }
                matched[cause] = revision
                return true
            }
            return false
        }
        for revision in (1...model.revision).dropFirst() where !acknowledged.contains(revision) {
            possible[revision] = causes(of: revision, among: unknown)
            var tried: Set<Cause> = []
            guard !match(revision, &tried) else { continue }
            let changes = model.changes(of: revision).prefix(20).map(\.reply.summary)
            throw EtcdAnomaly(
                .cause,
                "no call and no lease that was due by \(revisions.moment(reaching: revision)) has made revision \(revision): \(changes.joined())"
            )
        }
        for (cause, revision) in matched {
            if case .endOfLease(let id) = cause {
                let isRevoked = leases.isRevoked(id, by: revisions.moment(reaching: revision))
                counts[.expiry, default: 0] += isRevoked ? 0 : 1
            } else {
                counts[.unknownWrite, default: 0] += 1
            }
        }
    }

    private func causes(of revision: Int64, among unknown: [Int]) -> [Cause] {
        let seen = revisions.moment(reaching: revision)
        let changes = model.changes(of: revision)
        var causes = unknown.filter { position in
            guard calls[position].invoked <= seen,
                case .transaction(let transaction, _) = calls[position].request
            else { return false }
            let execution = EtcdExecution(transaction, on: model, at: revision - 1)
            return execution.refusals.isEmpty && execution.changes == changes
        }.map(Cause.call)
        if let id = model.pairs(in: EtcdRange(changes[0].key), at: revision - 1).first?.lease,
            id != 0, leases.mayHaveEnded(id, by: seen, at: revision - 1),
            changes
                == model.keys(ofLease: id, at: revision - 1).map({
                    EtcdPair(key: $0, mod: revision)
                })
        {
            causes.append(.endOfLease(id))
        }
        return causes
    }

    private func mayBeGone(_ id: Int64, for call: EtcdCall, at revision: Int64) -> Bool {
        leases.mayHaveEnded(id, by: call.returned, at: revision)
            && model.keys(ofLease: id, at: revision).isEmpty
    }

    func checkMissingLeases(of call: EtcdCall) throws(EtcdAnomaly) {
        guard let reply = call.result else { return }
        let missing: [Int64] =
            switch call.request {
            case .renew(let ids): ids.indices.filter { reply[2].integer($0) == 0 }.map { ids[$0] }
            case .timeToLive(let id) where reply.integer(2) == -1: [id]
            case .revoke(let id): [id]
            default: []
            }
        for id in missing where !mayBeGone(id, for: call, at: reply.integer(0)) {
            throw EtcdAnomaly(.lease, "lease \(id) is not due, has keys, or is found later", call)
        }
    }

    mutating func checkRefusal(of call: EtcdCall) throws(EtcdAnomaly) {
        guard case .reply(.error(let text)) = call.outcome else { return }
        // An error has no revision, but the replies before and after it have.
        let first = call.request.isLinearizable ? revisions.value(before: call.invoked) : 0
        let later = calls.first {
            $0.invoked > call.returned && $0.request.isLinearizable && $0.result != nil
        }
        let last = later?.result?.integer(0) ?? model.revision
        guard let refusal = EtcdRefusal(rawValue: text),
            (max(1, first)...last).contains(where: { refusals(of: call, at: $0).contains(refusal) })
        else { throw EtcdAnomaly(.refusal, "wrong at revisions \(first) to \(last)", call) }
        counts[.refusal, default: 0] += 1
    }

    private func refusals(of call: EtcdCall, at revision: Int64) -> [EtcdRefusal] {
        let compacted = compaction.most.value(before: call.returned)
        switch call.request {
        case .transaction(let transaction, _):
            let execution = EtcdExecution(transaction, on: model, at: revision)
            var refusals = execution.refusals
            if execution.oldestRead < compacted { refusals.append(.compacted) }
            if execution.leases.contains(where: { mayBeGone($0, for: call, at: revision) }) {
                refusals.append(.leaseNotFound)
            }
            return refusals
        case .compact(let wanted) where wanted > revision: return [.future]
        case .compact(let wanted) where wanted <= compacted: return [.compacted]
        case .revoke(let id) where mayBeGone(id, for: call, at: revision): return [.leaseNotFound]
        default: return []
        }
    }
}
