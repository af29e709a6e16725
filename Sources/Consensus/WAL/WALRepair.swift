/// How a damaged log is repaired for a start, in a cluster whose other members have what is lost.
///
/// The log is cut before the damage. The files after it are set aside, and the lost entries come
/// again from the peers. Terms, votes and node records must not be lost with them: they come from
/// the copies outside the log (`WALStateCopy`). Without a trusted copy there is no repair.
///
/// The host executes the repair in this order, each step durable before the next begins:
/// 1. Put `intent` in its file's place with a rename; half a copy there would destroy what is known
///    of the votes. From now on every start knows that entries may be missing, and continues this
///    repair however far it got.
/// 2. Remove the marks stored with the log (`WALMark`): they refer to batches that are truncated.
/// 3. Set the files in `setAside` aside, in this order.
/// 4. Start. The first batch of the run holds what `intent` knows and the log does not.
public struct WALRepair: Sendable {
    public let intent: WALStateCopy
    /// Segments after the damage, the newest first.
    public let setAside: [UInt64]
    /// The last batch that is kept; 0 if none is.
    public let lastBatch: UInt64
}

extension WALRecovery {
    /// Recovers the log for a start, damaged or not. Changes nothing. The result's `repair` says
    /// what the host must do first.
    ///
    /// Damage to entries that snapshots cover does no harm. Other damage is truncated if peers can
    /// replace what was lost.
    ///
    /// - Parameters:
    ///   - mayRepair: the groups have other members.
    ///   - snapshots: the newest whole snapshot of every group that has one. Called only if the log
    ///     is damaged, because finding them means reading them all.
    /// - Throws: the damage, if it cannot be repaired.
    public static func open(
        _ source: borrowing some WALSource & ~Copyable, _ parameters: WALParameters,
        mayRepair: Bool, snapshots: () -> [WALSnapshot]
    ) throws(WALError) -> RecoveredLog {
        var parameters = parameters
        parameters.cipher = source.cipher
        let damage: WALError
        do throws(WALError) { return try recover(from: source, parameters) } catch {
            damage = error
        }
        guard damage.canBeRepaired else { throw damage }
        parameters.snapshots = snapshots()
        do throws(WALError) {
            var log = try recover(from: source, parameters)
            log.damage = damage
            return log
        } catch {
            guard mayRepair else { throw damage }
        }
        var log = try repair(damage, from: source, parameters)
        log.damage = damage
        return log
    }

    /// Recovers what is left of a log that `recover` refuses. Use it only if other nodes have
    /// everything that was acknowledged. The result has `wasCut` set. Changes nothing yet: see
    /// `WALRepair`.
    ///
    /// - Throws: `damage` itself if no repair is possible, because it is not disk damage or because
    ///   it is uncertain how this node has voted.
    public static func repair(
        _ damage: WALError, from source: borrowing some WALSource & ~Copyable,
        _ parameters: WALParameters
    ) throws(WALError) -> RecoveredLog {
        guard damage.canBeRepaired, let copy = source.stateCopies.trusted else { throw damage }
        let runs = try SegmentChain.runs(of: source)
        guard let oldest = runs.first else { return lost(copy, source.segments, parameters) }
        guard oldest.headers[0].logIdentity == copy.logIdentity else { throw damage }
        // Take the newest run that is complete as far as it can be read. Whatever lies before it
        // was not needed, such as a released file that still exists. If no run is complete, the
        // damage took something needed, and only the oldest run continues what came before.
        var chosen = 0
        for at in runs.indices.reversed() where at > 0 {
            guard let replay = read(runs[at], source, parameters) else { throw damage }
            guard replay.state.hasBeginning, replay.state.isComplete(with: parameters.snapshots)
            else { continue }
            chosen = at
            break
        }
        let chain = runs[chosen]
        guard let replay = read(chain, source, parameters) else { throw damage }
        guard replay.state.hasBeginning, let last = replay.segments.all.last,
            let newest = chain.headers.first(where: { $0.segment == last.number })
        else { return lost(copy, source.segments, parameters) }
        var intent = copy
        intent.sequence += 1
        intent.batch = replay.expected.number - 1
        intent.cutsDamage = true
        var log = RecoveredLog(
            replay, newest, intent.sequence, parameters, segments: source.segments)
        log.adopt(intent)
        log.beginBehind(parameters.snapshots, whereverIncomplete: false)
        log.repair = WALRepair(
            intent: intent,
            setAside: source.segments.filter { $0 > newest.segment }.reversed(),
            lastBatch: intent.batch)
        return log
    }

    /// Replays a run up to its first damage. Nil if the run was written wrongly, which a repair
    /// cannot fix.
    private static func read(
        _ chain: SegmentChain, _ source: borrowing some WALSource & ~Copyable,
        _ parameters: WALParameters
    ) -> LogReplay? {
        var replay = LogReplay(chain, tailBytesMax: parameters.tailBytesMax)
        do throws(WALError) {
            try replay.run(chain, source, skippingDamage: false)
        } catch {
            guard error.canBeRepaired else { return nil }
            replay.endEarly()
        }
        return replay
    }

    /// The result if nothing of the log can be used.
    private static func lost(
        _ copy: WALStateCopy, _ segments: [UInt64],
        _ parameters: WALParameters
    ) -> RecoveredLog {
        var intent = copy
        intent.sequence += 1
        intent.batch = 0
        intent.cutsDamage = true
        var log = RecoveredLog.lost(intent, parameters)
        log.repair = WALRepair(intent: intent, setAside: segments.reversed(), lastBatch: 0)
        return log
    }
}
