public import Bytes

/// The engine's commands about snapshot files. The host executes them in order, on a thread of its
/// own, and replies with `SnapshotEvent`s.
///
/// There are four kinds of work, each a sequence of commands and events about one id:
///
///     write    begin, chunk..., finish      -> written...           -> durable | failed
///     receive  receive...                   -> received...          -> durable | failed | damaged
///     load     load, loadMore...            -> loaded...            -> (isLast) | loadFailed
///                                                                      | unreadable
///     send     read                         -> read | damaged or unreadable, and read(nil)
///
/// `failed`, `damaged`, `loadFailed`, `unreadable` and `abandoned` end the work: commands still
/// in progress for it are ignored. So are commands about an id that has no such work in progress.
public enum SnapshotCommand: Sendable {
    /// Begins a snapshot of this node's own state.
    case begin(SnapshotHeader)
    /// The next bytes of its stream: exactly the header's `chunkBytes`; only the last chunk may
    /// have fewer, but not zero. The engine may be at most `chunksAheadMax` chunks ahead of what
    /// `written` reported.
    case chunk(SnapshotID, SharedBytes)
    /// Ends the stream and makes the file durable.
    case finish(SnapshotID)
    /// Stops writing, receiving or loading `id`, whichever is in progress, and removes unfinished
    /// files. Always confirmed by `abandoned`; until that arrives, events of the abandoned work may
    /// still come.
    case abandon(SnapshotID)
    /// A piece of a peer's snapshot file. The first piece begins at offset 0. Bytes that are there
    /// already are skipped, and a piece after a gap is dropped: `received` says where to continue.
    case receive(SnapshotID, offset: Int, SharedBytes, isLast: Bool)
    /// Begins to load a durable snapshot: its first chunk follows.
    case load(SnapshotID)
    /// Requests the next chunk. Each is followed by one `loaded`; several may be requested in
    /// advance.
    case loadMore(SnapshotID)
    /// Reads a piece of a durable snapshot's file for a follower: at most `pieceBytesMax`, fewer at
    /// the end.
    case read(SnapshotID, offset: Int, count: Int)
    /// Removes a durable snapshot. Confirmed by `removed`.
    case remove(SnapshotID)
}
