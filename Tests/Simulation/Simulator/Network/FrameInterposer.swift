internal import Bytes
internal import PeerProtocol
internal import Peers
internal import Raft

/// Chances of faults on single frames of a peer link. With all of them zero, bytes pass unchanged.
public struct FrameFaults: Equatable, Sendable {
    public var drop = 0.0
    public var duplicate = 0.0
    public var reorder = 0.0

    public init(drop: Double = 0, duplicate: Double = 0, reorder: Double = 0) {
        self.drop = drop
        self.duplicate = duplicate
        self.reorder = reorder
    }

    var isNone: Bool { drop == 0 && duplicate == 0 && reorder == 0 }
}

/// The frames in one direction that a scenario holds back.
enum StashedFrames {
    case none
    case kinds(Set<PeerFrameKind>)
    /// Of the Raft messages only the appends; votes pass.
    case appends
    /// The Raft messages of these groups.
    case groups(Set<UInt32>)

    func contain(_ frame: borrowing PeerFrame) -> Bool {
        switch self {
        case .none: return false
        case .kinds(let kinds): return kinds.contains(frame.kind)
        case .groups(let groups):
            var reader = ByteReader(frame.body)
            guard frame.kind == .raft, let group = try? reader.readVarint() else { return false }
            return groups.contains(UInt32(group))
        case .appends:
            guard frame.kind == .raft else { return false }
            var reader = ByteReader(frame.body)
            guard (try? reader.readVarint()) != nil, let message = try? RaftMessage.decode(&reader),
                case .append = message.body
            else { return false }
            return true
        }
    }
}

/// Sits in one direction of a peer link and finds the frame boundaries.
///
/// TCP neither loses nor reorders data within a connection, but the protocol also defends itself
/// against that (a relay, a bug, a retry at a higher layer). This type tests those defences. It
/// leaves the first frame, the handshake, alone: without it there is no link to test.
struct FrameInterposer {
    private var partial: [UInt8] = []
    private var framesSeen = 0
    /// A delayed frame, and how many later frames overtake it.
    private var held: (frame: [UInt8], overtakers: Int)?

    /// These frames are stashed until a scenario delivers or drops them.
    var stashed = StashedFrames.none
    private(set) var stash: [[UInt8]] = []

    /// Takes bytes as the sender wrote them and returns the frames to send on, in order.
    mutating func pass(
        _ bytes: [UInt8], faults: FrameFaults, random: inout SeededGenerator,
        counts: inout FaultCounts
    ) -> [[UInt8]] {
        partial.append(contentsOf: bytes)
        var out: [[UInt8]] = []
        var position = 0
        while let next = nextFrame(from: position) {
            let frame = Array(partial[position..<position + next.length])
            if let run = expansion(of: frame) {
                partial.replaceSubrange(position..<position + next.length, with: run)
                continue
            }
            position += next.length
            if next.isStashed {
                stash.append(frame)
                continue
            }
            deliver(frame, faults: faults, random: &random, counts: &counts, out: &out)
        }
        partial.removeFirst(position)
        return out
    }

    /// The length of the frame at `position`, and whether it is to be stashed; nil if some of it is
    /// missing.
    private func nextFrame(from position: Int) -> (length: Int, isStashed: Bool)? {
        do {
            let rest = partial.span.extracting(droppingFirst: position)
            guard let frame = try PeerFrame(in: rest) else { return nil }
            return (frame.length, stashed.contain(frame))
        } catch {
            invariantFailed("a node sent a broken frame: \(error)")
        }
    }

    /// The frames within a compressed frame, while a scenario stashes frames; otherwise nil.
    private func expansion(of bytes: [UInt8]) -> [UInt8]? {
        if case .none = stashed { return nil }
        do {
            let span = bytes.span
            guard let frame = try PeerFrame(in: span) else { return nil }
            guard frame.kind == .compressed else { return nil }
            var run = ByteBuffer()
            try FrameCompressor.expand(frame.body, into: &run)
            return run.copyBytes()
        } catch {
            invariantFailed("a node sent a broken compressed frame: \(error)")
        }
    }

    private mutating func deliver(
        _ frame: [UInt8], faults: FrameFaults, random: inout SeededGenerator,
        counts: inout FaultCounts, out: inout [[UInt8]]
    ) {
        framesSeen += 1
        if framesSeen > 1, random.happens(faults.drop) {
            counts.add(.frameDropped)
        } else if framesSeen > 1, held == nil, random.happens(faults.reorder) {
            held = (frame, random.integer(1...4))
            counts.add(.frameReordered)
            return
        } else {
            out.append(frame)
            if framesSeen > 1, random.happens(faults.duplicate) {
                counts.add(.frameDuplicated)
                // The copy follows at once, or after other frames have overtaken it.
                if held == nil, random.happens(0.5) {
                    held = (frame, random.integer(1...16))
                    return
                }
                out.append(frame)
            }
        }
        guard var waiting = held else { return }
        waiting.overtakers -= 1
        held = waiting
        if waiting.overtakers <= 0 {
            out.append(waiting.frame)
            held = nil
        }
    }

    /// Returns the delayed frame once the stream is quiet: frames are delayed, not lost.
    mutating func releaseHeld() -> [UInt8]? {
        defer { held = nil }
        return held?.frame
    }

    mutating func takeStash() -> [[UInt8]] {
        defer { stash = [] }
        return stash
    }

    var isHolding: Bool { held != nil }
}
