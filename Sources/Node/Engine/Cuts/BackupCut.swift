internal import Bytes
internal import Cluster
internal import NodeCore
internal import Raft

/// The cut that a client has asked for with `SKEIN.SNAPSHOT MARK`. It is tried until the command times out.
///
/// It leaves out the system group, and is not logged. The backup itself checks that no split or merge has overlapped it.
struct BackupCut {
    let session: SessionID
    var attempt: CutAttempt?
    private(set) var result: Cut?
    private let mark: [UInt8]
    private var failures = 0
    private var retryAt = Instant(nanoseconds: .min)

    init(mark: [UInt8], for session: SessionID) {
        self.mark = mark
        self.session = session
    }

    mutating func proceed(
        _ replicas: borrowing LocalReplicas, _ context: inout NodeContext, _ mail: inout CutMail
    ) {
        let now = context.now.boot
        if attempt == nil, retryAt <= now, let groups = context.map.flatMap(Cuts.dataGroups) {
            // Marks wait for running scripts, and a backup must succeed among long ones, too.
            let pause = Interval(nanoseconds: Cuts.pause(context).nanoseconds << min(failures, 3))
            attempt = CutAttempt(of: groups, mark: mark, pause: pause, replicas, &context, &mail)
        }
        attempt?.checkDeadline(now: now, &mail)
        switch attempt?.outcome {
        case .taken(let cut)?: result = cut
        case .failed?:
            attempt = nil
            failures += 1
            retryAt = now + Cuts.pause(context)
        case nil: break
        }
    }
}
