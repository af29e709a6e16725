internal import CScripting
internal import DataFiles
internal import UV

/// Which thread runs the loop.
///
/// The main thread does, and may sync the log between two runs of it (`InlineSyncPolicy`). If that sync stalls, the
/// `StandbyThread` runs the loop meanwhile, so that the node behaves as if the log thread had the batch.
///
/// The loop changes threads only outside libuv, and after a turn that left no work. So no preempted script moves: its
/// stack holds a signal frame of its thread.
extension NodeHost {
    /// Runs turns on the main thread until the node stops.
    func runLoop() {
        // Without a standby, every batch goes to the log thread.
        guard logLink.syncsEveryBatch,
            let standby = try? StandbyThread(loop, { [unowned self] in substitute(until: $0) })
        else { return loop.run() }
        defer { standby.stop() }
        while exitReason == nil {
            loop.runOnce()
            guard exitReason == nil, logLink.policy.isOpen(now: bootInstant()) else { continue }
            endTurn(maySyncInline: true)
            turn.pollBeforeMoreWork()
            if logLink.syncHeldBatch(coveredBy: standby) { cpuClock = LoopCPUClock() }
        }
    }

    /// Runs turns on the standby thread.
    private func substitute(until isWantedBack: () -> Bool) {
        // If this fails, instructions alone end the slices of scripts.
        _ = skein_preemption_start()
        defer { skein_preemption_stop() }
        cpuClock = LoopCPUClock()
        while exitReason == nil {
            loop.runOnce()
            guard exitReason == nil, !turn.hasMoreWork, isWantedBack() else { continue }
            endTurn()
            guard turn.hasMoreWork else { return }
            turn.pollBeforeMoreWork()
        }
        // The main thread may be waiting for disk space.
        logLink.beginStop()
    }
}
