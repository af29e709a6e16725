public import Bytes
public import Raft

/// Names one attempt at a cross-group transaction.
public struct TransactionID: Hashable, Comparable, Sendable {
    /// The client's node, which coordinates it.
    public var origin: Origin
    public var number: UInt64

    public init(origin: Origin, number: UInt64) {
        self.origin = origin
        self.number = number
    }

    /// The number alone is nearly unique, and each step hashes its id several times.
    public func hash(into hasher: inout Hasher) { hasher.combine(number) }

    public static func < (left: Self, right: Self) -> Bool {
        (left.origin.node, left.origin.boot, left.number)
            < (right.origin.node, right.origin.boot, right.number)
    }

    func encode(into bytes: inout ByteBuffer) {
        origin.encode(into: &bytes)
        bytes.append(varint: number)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        origin = try Origin(from: &reader)
        number = try reader.readVarint()
    }
}

/// What a coordinator asks of one group: see `Coordinator` for the protocol. A step is logged as a command of kind
/// `step` with one argument:
///
///     u8 action | origin node | origin boot | number | rest
///     rest of prepare: u8 options | home | end of the slots | [import] | `Operation` ...
///     rest of decide:  count | group ... | [session | sequence | u64 digest | reply]
///
/// Numbers without a type are LEB128.
public struct TransactionStep {
    public enum Action: UInt8, Sendable {
        /// Locks keys, computes the commands' replies, and keeps their writes for the commit.
        case prepare
        /// The commit point, in the home group: commits that group's part, and keeps the decision.
        case decide
        /// Executes the writes, and releases the locks.
        case commit
        /// Releases the locks.
        case abort
        /// Asks the home group for the outcome. An undecided transaction is aborted.
        case resolve
        /// Drops a decision that all groups have carried out.
        case forget
    }

    public struct Options: OptionSet, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }
        /// The transaction has had no step in this group before.
        public static let first = Options(rawValue: 1)
        /// The step waits for locks instead of being refused.
        public static let waits = Options(rawValue: 2)
        /// The transaction only reads, and shares its locks with others that do.
        public static let shares = Options(rawValue: 4)
        /// Only in the encoding: `importID` is there.
        fileprivate static let imports = Options(rawValue: 8)
    }

    public var action: Action
    public var id: TransactionID
    public var options: Options = []
    /// The group that decides.
    public var home = GroupID.system
    /// The group's last slot plus one, by the coordinator's map.
    public var slotsEnd: UInt16 = 0
    /// See `CommandContext.importID`.
    public var importID: UInt32 = 0
    /// The groups besides the home, in a decision.
    public var others: [GroupID] = []
    /// The SKEIN.ONCE whose reply is recorded with the decision.
    public var once: OnceRequest?

    public init(_ action: Action, _ id: TransactionID) {
        self.action = action
        self.id = id
    }

    /// Appends everything in front of the operations or the reply.
    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(action.rawValue)
        id.encode(into: &bytes)
        if action == .prepare {
            bytes.append(options.union(importID == 0 ? [] : .imports).rawValue)
            bytes.append(varint: UInt64(home.raw))
            bytes.append(varint: UInt64(slotsEnd))
            if importID != 0 { bytes.append(varint: UInt64(importID)) }
        } else if action == .decide {
            bytes.append(varint: UInt64(others.count))
            for group in others { bytes.append(varint: UInt64(group.raw)) }
            once?.encode(into: &bytes)
        }
    }

    /// Leaves the reader at the operations or the reply.
    init(from reader: inout ByteReader) throws(DecodeError) {
        let action: Action = try reader.readCase("step")
        self.init(action, try TransactionID(from: &reader))
        if action == .prepare {
            options = Options(rawValue: try reader.read())
            home = GroupID(try reader.readNumber())
            slotsEnd = try reader.readNumber()
            if options.remove(.imports) != nil { importID = try reader.readNumber() }
        } else if action == .decide {
            for _ in 0..<(try reader.readCount()) {
                others.append(GroupID(try reader.readNumber()))
            }
            if reader.remaining > 0 { once = try OnceRequest(from: &reader) }
        }
    }

    /// Decodes a step that was checked when it entered the log. `rest` is where its operations or its reply are.
    static func decoding(_ bytes: Span<UInt8>) -> (step: Self, rest: Range<Int>) {
        var reader = ByteReader(bytes)
        guard let step = try? Self(from: &reader) else {
            invariantFailed("a checked step cannot be read")
        }
        return (step, reader.offset..<bytes.count)
    }

    /// The cluster version since which every replica can apply the step; nil if it is not a sound one.
    public static func version(of bytes: Span<UInt8>) -> UInt32? {
        var reader = ByteReader(bytes)
        guard let step = try? Self(from: &reader) else { return nil }
        guard step.action == .prepare else { return 1 }
        let operations = bytes.extracting(reader.offset..<bytes.count)
        return Operation.version(of: operations, mayWrite: !step.options.contains(.shares))
    }
}

/// A group's reply to a step, as an integer in RESP. Instead, a prepare that succeeds has an array of replies; a
/// decision under SKEIN.ONCE that came before has an array with the reply of then; and an error is for the client.
public enum StepVerdict: UInt8, Sendable {
    case done = 0
    /// Another transaction has the keys, or somebody waits for them.
    case locked = 1
    /// The group is being split, has other slots, or has no space now.
    case unavailable = 2
    /// The group does not have the transaction: it was aborted, or has ended.
    case gone = 3
    /// A watched key has changed.
    case changed = 4
}
