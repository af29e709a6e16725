public import Bytes

/// The results of the engine's snapshot commands. Texts are for the operator, in one line.
public enum SnapshotEvent: Sendable {
    /// Number of chunks since `begin` that are written to the file's cache, which frees space for
    /// more.
    case written(SnapshotID, chunks: Int)
    /// The snapshot is complete and on stable storage, and survives any crash from now on. For own and
    /// for received snapshots; a received one has been verified completely.
    case durable(SnapshotSummary)
    /// The snapshot could not be written or received (a full disk or a disk error), and nothing is
    /// left of it. Nothing that was durable is lost, and it makes sense to try again later.
    case failed(SnapshotID, String)
    /// Everything before this offset of a peer's file has arrived: continue from here.
    case received(SnapshotID, upTo: Int)
    /// The bytes are not what was once written. While receiving: the pieces were discarded, so
    /// begin again at 0. While reading for a follower: this node's own file is damaged and must not
    /// be used (`remove` it).
    case damaged(SnapshotID, String)
    /// The next chunk of the stream, verified. `isLast` is set on the last one, after the whole
    /// file was verified. An empty stream is one empty chunk.
    case loaded(SnapshotID, SharedBytes, isLast: Bool)
    /// The snapshot cannot be loaded (any further), because its bytes are not what was once
    /// written. Discard what was loaded of it, and do not use the file (`remove` it).
    case loadFailed(SnapshotID, String)
    /// The system refused to read a durable snapshot (a disk error, no such file, or no descriptors
    /// or memory left). That says nothing about its bytes, which another process may find intact,
    /// so do not remove the file for this. `isLoad`: the loading has ended, and what was loaded
    /// must be discarded. Otherwise it was a read for a follower, and an empty `read` follows,
    /// or the host has noticed that the file is gone.
    case unreadable(SnapshotID, String, isLoad: Bool)
    /// A piece of the file. Nil, with `fileBytes` 0, if the file is gone, unreadable or damaged, or
    /// if `offset` lies after its end.
    case read(SnapshotID, offset: Int, SharedBytes?, fileBytes: Int)
    /// The writing, receiving or loading was stopped as requested.
    case abandoned(SnapshotID)
    /// The file was removed, or could not be removed for the given reason. Either way it was no
    /// longer in use.
    case removed(SnapshotID, error: String?)
}
