public import PeerProtocol

/// The newest start of a peer that a member has admitted. All members keep it on disk.
///
/// The starts of a directory are numbered consecutively, and each process has a random number.
/// Before a node tells anybody of a start, its own directory holds both numbers on disk, together
/// with the processes of the starts before it (`NodeRecord.boot`). A hello contains all of them. So
/// a directory that continued from the start known here reports the same process for that boot
/// number. A directory that was rolled back to an older copy does not, however often it was started
/// unseen since then: either it has not reached that number again, or it has given the number to
/// another process (S21).
///
/// These copies are not detected:
///
/// - one that was made while that very process ran, and is started after the process has exited: it
///   knows the start;
/// - one that first meets a member that has never seen the start which the copy lacks;
/// - one that was started unseen more than `Hello.earlierStartsMax` times: a hello does not reach
///   that far back. A node that was itself away for so long looks the same, and has forgotten
///   nothing.
public struct SeenStart: Equatable, Sendable {
    public internal(set) var node: UInt16
    public internal(set) var boot: UInt64
    public internal(set) var process: UInt64

    public init(node: UInt16, boot: UInt64, process: UInt64) {
        self.node = node
        self.boot = boot
        self.process = process
    }

    /// Whether the directory that sent `hello` does not know this start of its own.
    public func isForgotten(by hello: Hello) -> Bool {
        guard let process = hello.process(ofStart: boot) else { return hello.boot < boot }
        return process != self.process
    }
}
