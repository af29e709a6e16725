internal import Foundation
internal import Protos
internal import SwiftProtobuf

/// One watched range on a stream.
final class Watcher: Hashable {
    enum State {
        /// The feed brings its events.
        case synced
        /// Its stream reads them from the history.
        case behind
        case ended
    }

    let id: Int64
    let range: KeyRange
    let wantsPrevious, wantsProgress, allowsFragments: Bool
    private let wantsPuts, wantsDeletions: Bool
    /// A `WatchResponse` with nothing but the id.
    let encodedID: [UInt8]
    /// Holds the watcher until it has ended.
    let stream: WatchStream

    var state = State.behind
    /// Invariant: it was sent all its events before this revision, and no others. While it is synced, the feed may know that there
    /// are none for longer.
    var next: Int64
    /// Since the last round of periodic notifications.
    var hadEvents = false
    /// Set when a read that it shared with others has failed because of one of them.
    var readsAlone = false

    init(_ request: WatchCreateRequest, id: Int64, from revision: Int64, on stream: WatchStream)
        throws
    {
        self.id = id
        self.stream = stream
        next = revision
        range = request.range
        wantsPrevious = request.prevKv
        wantsProgress = request.progressNotify
        allowsFragments = request.fragment
        wantsPuts = !request.filters.contains(.noput)
        wantsDeletions = !request.filters.contains(.nodelete)
        encodedID = try WatchResponse.with { $0.watchID = id }.serializedBytes()
    }

    func wants(_ change: Change) -> Bool {
        change.revision >= next && (change.isDeletion ? wantsDeletions : wantsPuts)
            && range.contains(change.key)
    }

    static func == (one: Watcher, other: Watcher) -> Bool { one === other }
    func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}

extension WatchCreateRequest {
    /// An empty key stands for the lowest one.
    var range: KeyRange { KeyRange(key: key.isEmpty ? [0] : Key(key), end: Key(rangeEnd)) }
}

/// Finds the watchers of a key in one pass over the key, however many others there are.
///
/// A watcher is filed under a hash of its range's prefix. That is exact for a prefix, and nearly so for a single key, which are
/// what clients watch. A collision only costs a comparison.
struct WatcherIndex {
    private static let prefixBytesMax = 256

    private var buckets: [UInt64: Set<Watcher>] = [:]
    /// The number of watchers for each length of the prefix.
    private var lengths = [Int](repeating: 0, count: prefixBytesMax + 1)

    var all: [Watcher] { Array(buckets.values.joined()) }

    mutating func insert(_ watcher: Watcher) {
        let (hash, length) = Self.place(of: watcher)
        if buckets[hash, default: []].insert(watcher).inserted { lengths[length] += 1 }
    }

    mutating func remove(_ watcher: Watcher) {
        let (hash, length) = Self.place(of: watcher)
        guard buckets[hash]?.remove(watcher) != nil else { return }
        lengths[length] -= 1
        if buckets[hash]?.isEmpty == true { buckets[hash] = nil }
    }

    /// Groups of watchers, each with the changes that may concern them, in order. No watcher is in two groups.
    func candidates(for changes: [Change]) -> [(watchers: Set<Watcher>, changes: [Change])] {
        var found: [UInt64: [Change]] = [:]
        for change in changes {
            var hash: UInt64 = 1
            for length in 0...min(change.key.count, Self.prefixBytesMax) {
                if length > 0 { hash = Self.extend(hash, change.key[length - 1]) }
                guard lengths[length] > 0, buckets[hash] != nil, found[hash]?.last !== change else {
                    continue
                }
                found[hash, default: []].append(change)
            }
        }
        return found.map { (buckets[$0] ?? [], $1) }
    }

    private static func place(of watcher: Watcher) -> (hash: UInt64, length: Int) {
        let prefix = watcher.range.prefix.prefix(prefixBytesMax)
        return (prefix.reduce(1, extend), prefix.count)
    }

    private static func extend(_ hash: UInt64, _ byte: UInt8) -> UInt64 {
        hash &* 0x100_0000_01B3 &+ UInt64(byte)
    }
}
