// The layout of an archive.
//
//     identity                the cluster that it belongs to, and its wrapped key (`ArchiveIdentity`)
//     manifests/NUMBER        one change of the catalog, or all of it: a *checkpoint*
//     chunks/CLAIM-RANDOM     entries and cuts (`Chunk`)
//     bases/CLAIM-RANDOM      a part of a snapshot's file
//     head                    the number of a recent manifest, so that the loss of the last ones is noticed
//     heartbeat               when an idle cluster last had nothing to add (`Heartbeat`)
//     identity-copy           these two stand in if `identity` or the last checkpoint is lost
//     checkpoint-copy
//     damage                  the objects that were found damaged (`DamageList`)
//     retention               the retention in force, and a shorter one that is pending (`RetentionRecord`)
//
// Numbers have 16 hexadecimal digits. All objects but the identity are in an `Envelope`. The last five may be absent.
//
// Invariants:
// A1 An object is durable before a manifest names it, and never changes. So a crash leaves only unnamed objects behind.
// A2 A manifest is created only if its number is free. It counts only if its predecessor exists and no higher one does, since
//    old numbers are freed again. A writer that fails at this never commits again.
// A3 A writer begins with a manifest whose number is its *claim*, and adds only objects that bear this claim. So an object of
//    an earlier claim that the catalog lacks will never be named, and can be deleted without trust in any clock.
// A4 The last checkpoint and the manifests after it are never deleted. Nothing follows a promotion.
// A5 If manifests are lost, the chain continues with a checkpoint above all numbers that were used.
//
// Cuts are in the chunks, because a week has a million of them. Manifests hold no hashes: each object has its own checksum, and a
// name that is never reused.

internal import Bytes

/// One step of an archive's history.
public struct Manifest: Equatable, Sendable {
    /// The catalog, or how it differs from the previous manifest's.
    public enum Contents: Equatable, Sendable {
        case checkpoint(Catalog)
        case change(CatalogChange)
    }

    /// Where a manifest is in the chain. All zero before the first one.
    public struct Link: Equatable, Sendable {
        public var number: UInt64 = 0
        /// The number of the last checkpoint up to here.
        public var checkpoint: UInt64 = 0
        /// Random, to tell it from a competitor for the same number.
        public var nonce: UInt64 = 0

        public init() {}
    }

    public var link: Link
    /// The previous manifest's nonce.
    public var previous: UInt64
    public var contents: Contents
}

extension Manifest {
    /// The manifest that records a change, given the `catalog` that results from it. Without a change it is a checkpoint.
    public init(after last: Link, _ change: CatalogChange?, catalog: Catalog, nonce: UInt64) {
        var link = last
        link.number += 1
        link.nonce = nonce
        // Large catalogs are written less often, which keeps the cost of a change constant.
        let chunks = catalog.timelines.reduce(0) { $0 + $1.chunks.count }
        // A promotion must not depend on earlier manifests: if it were lost, a second one could follow.
        if let change, last.number > 0, link.number - last.checkpoint < 64 + chunks / 256,
            catalog.promotion == nil
        {
            self.init(link: link, previous: last.nonce, contents: .change(change))
        } else {
            link.checkpoint = link.number
            self.init(link: link, previous: last.nonce, contents: .checkpoint(catalog))
        }
    }
}

/// The names of an archive's objects.
public enum ArchiveFolder: String, CaseIterable, Sendable {
    case manifests = "manifests/"
    case chunks = "chunks/"
    case bases = "bases/"

    /// The objects that are in no folder.
    public static let identity = "identity", head = "head", heartbeat = "heartbeat"
    /// Version 0.1 ignores these.
    public static let identityCopy = "identity-copy", checkpointCopy = "checkpoint-copy",
        damage = "damage", retention = "retention"
    /// These tell whether the cluster that writes the archive is still running. No restore needs them.
    public static let owner = "owner", challenge = "challenge"
    /// Names the last cut that was archived before a cluster with none of the owner's processes took over.
    public static let takeover = "takeover"

    /// Whether an archive uses this name at its top level.
    public static func isReserved(_ name: String) -> Bool {
        Self(rawValue: name + "/") != nil
            || [
                identity, identityCopy, head, heartbeat, checkpointCopy, damage, retention, owner,
                challenge, takeover,
            ].contains(name)
    }

    /// The name of a manifest, or with `random` that of an object under a claim.
    public func name(_ number: UInt64, random: UInt64? = nil) -> String {
        let suffix = random.map { "-" + IntegerText.hexadecimal($0) } ?? ""
        return rawValue + IntegerText.hexadecimal(number) + suffix
    }

    /// The number or the claim in a name; nil unless an archiver would give that name to an object of this folder.
    public func number(in text: String) -> UInt64? {
        let numbers = text.dropFirst(rawValue.count).split(separator: "-")
            .compactMap { UInt64($0, radix: 16) }
        guard numbers.count == (self == .manifests ? 1 : 2), numbers[0] < 1 << 62,
            text == name(numbers[0], random: numbers.dropFirst().first)
        else { return nil }
        return numbers[0]
    }
}
