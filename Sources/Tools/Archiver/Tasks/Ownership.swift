internal import ArchiveFormat
internal import Glibc

// Keeps a cluster that was started on copies of data directories from taking over the original's archive.
//
// Claims fence an old writer, but cannot tell a failover from a copy, which has the same cluster id and the same history.
// So the object `owner` lists the running processes of the cluster that writes:
//
// 1. An archiver whose cluster knows one of these processes belongs to that cluster, and claims the archive at once.
// 2. Any other archiver writes a random number to `challenge`. A live owner repeats it in `owner` within seconds. Silence
//    means that the owner has stopped, as in a restart of the whole cluster.
// 3. An archiver that has seen a live owner waits until that has been silent for ten minutes longer than it was seen alive.
//    So a copy does not take over while the original restarts.
// 4. An owner that finds another cluster in `owner` has been displaced. It stops writing, and reports that.
//
// No clocks are compared, and an idle owner writes nothing.

/// The contents of the object `owner`.
struct ArchiveOwner: Equatable {
    var processes: [String]
    /// The last challenge that the owner has seen.
    var response = ""

    /// Whether the processes are those of a cluster other than the one with `own`.
    func isForeign(to own: [String]) -> Bool {
        !processes.isEmpty && !processes.contains(where: own.contains)
    }
}

extension ArchiveObjects {
    func readOwner() throws(ArchiveError) -> ArchiveOwner {
        let words = try readText(ArchiveFolder.owner).split(
            separator: " ", omittingEmptySubsequences: false
        ).map(String.init)
        return ArchiveOwner(processes: Array(words.dropFirst()), response: words[0])
    }

    /// Records a new owner. If it has none of the old owner's processes, nothing shows yet that it has the history up to `cut`.
    func transfer(to owner: ArchiveOwner, after cut: ArchivedCut?) throws(ArchiveError) {
        if let cut, try readOwner().isForeign(to: owner.processes) {
            try write(Array("\(cut.sequence)".utf8), as: ArchiveFolder.takeover)
        }
        try write(owner)
    }

    /// Whether all of the owner's processes were replaced at once, and no cut after this one had been archived.
    func wasTakenOver(after cut: ArchivedCut) throws(ArchiveError) -> Bool {
        try readText(ArchiveFolder.takeover) == "\(cut.sequence)"
    }

    func write(_ owner: ArchiveOwner) throws(ArchiveError) {
        let text = ([owner.response] + owner.processes).joined(separator: " ")
        try write(Array(text.utf8), as: ArchiveFolder.owner)
    }
}

/// Decides whether an archiver may claim the archive: rules 1 to 3.
struct OwnerProbe {
    /// Several times `OwnerResponder.intervalMilliseconds`.
    private static let timeoutMilliseconds: Int64 = 3000
    private static let pollMilliseconds: Int64 = 250
    private static let restartMilliseconds: Int64 = 600_000

    static let refusal = ArchiveError.refused(
        "another running cluster with the same id writes this archive, so one of the two was started on copied data directories. Stop the copy, or change its archive-url; then restart the node that reports this"
    )

    /// When a foreign owner responded first and last, in milliseconds of the monotonic clock.
    private var seenAlive: ClosedRange<Int64>?

    /// Throws `refusal` if another cluster owns the archive. May take `timeoutMilliseconds`.
    ///
    /// - Parameter processes: those of the archiver's own cluster.
    mutating func check(_ objects: ArchiveObjects, processes: [String]) throws(ArchiveError) {
        let owner = try objects.readOwner()
        if owner.isForeign(to: processes) {
            if try isAlive(owner, objects) {
                seenAlive = (seenAlive?.lowerBound ?? objects.runtime.now)...objects.runtime.now
            }
            if let seenAlive,
                objects.runtime.now <= seenAlive.upperBound + Int64(seenAlive.count)
                    + Self.restartMilliseconds
            {
                throw Self.refusal
            }
        }
        seenAlive = nil
    }

    private func isAlive(_ owner: ArchiveOwner, _ objects: ArchiveObjects) throws(ArchiveError)
        -> Bool
    {
        try objects.write(
            Array("\(objects.runtime.random())".utf8), as: ArchiveFolder.challenge)
        // Polls are counted instead of time, so that slow storage gives the owner longer, too.
        for _ in 0..<Self.timeoutMilliseconds / Self.pollMilliseconds {
            objects.runtime.sleep(milliseconds: Self.pollMilliseconds)
            // Any change will do: a third archiver may have replaced the challenge.
            if try objects.readOwner() != owner { return true }
        }
        return false
    }

}

/// The owner's side: responds to challenges, keeps its list of processes current, and notices when it is displaced.
struct OwnerResponder: ArchiverTask {
    static let intervalMilliseconds: Int64 = 1000

    let writer: ArchiveWriter
    let cluster: any ArchivedCluster

    func step(now: Int64) throws -> Bool {
        let objects = try writer.current.archive.objects
        let found = try objects.readOwner()
        let own = ArchiveOwner(
            processes: try cluster.processes(),
            response: try objects.readText(ArchiveFolder.challenge))
        if found.isForeign(to: own.processes) {
            // The attempt to open it again reports what is wrong.
            writer.close()
        } else if found != own, try ArchiveReader.identity(in: objects.store) != nil {
            try objects.write(own)
        }
        return false
    }
}
