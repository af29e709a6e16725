internal import Bytes
internal import PeerProtocol

/// A process on a copy of a member's directory. It runs on machine 0, which is not in `nodeNumbers`: it can dial all
/// members, but no recorded address leads to it. The liveness thread checks addresses in the host, so it sends no pings here.
extension Simulation {
    static let cloneMachine = 0

    /// Copies a node's directory as a snapshot of its volume would, and starts a process on the copy. Returns false if
    /// there is a clone already, or if the directory is damaged or not a member's.
    @discardableResult
    func startClone(of number: Int) -> Bool {
        let (original, clone) = (nodes[number], nodes[Self.cloneMachine])
        guard !clone.isUp, original.process?.map != nil, original.damage == nil else {
            return false
        }
        clone.disk = original.disk.copy()
        clone.snapshots = VirtualSnapshots()
        for (name, file) in original.snapshots.files {
            let copy = VirtualSnapshots.File()
            copy.bytes = file.bytes
            clone.snapshots.files[name] = copy
        }
        clone.configuredAs = number
        clone.joins = original.joins
        clone.version = original.version
        clone.machine = original.machine
        clone.directives = original.directives
        clone.mayTier = false
        clone.life += 1
        clone.process = try? SimulatedProcess.start(
            on: clone, options: options, repairCut: 0, now: clone.clock.reading(at: now))
        guard clone.isUp else { return false }
        counts.add(.cloned)
        wake(Self.cloneMachine, at: now)
        return true
    }

    func stopClone() {
        if nodes[Self.cloneMachine].isUp { crash(Self.cloneMachine, powerCut: false) }
    }

    /// The disaster: a clone runs while the original restarts, so that it reaches the other members first.
    func cloneAndRestart(_ number: Int, _ downtime: Interval) {
        guard startClone(of: number) else { return }
        kill(number, powerCut: false, downtime)
        // A node waits three seconds before it dials lower ids.
        schedule(.relief(.stopClone), after: downtime + .seconds(4))
    }

    /// Fails the run if a member sends the clone anything but a handshake.
    func checkIsolation(ofCloneFrom number: Int, _ bytes: [UInt8]) {
        forEachFrame(in: bytes) { kind, _ in
            guard ![.hello, .refused, .removalNotice].contains(kind) else { return }
            fail("clone", "node \(number) has sent a \(kind) frame to a copy of a member")
        }
    }
}
