internal import Bytes
internal import DequeModule
internal import Raft

/// Logged commands that have met a lock, in order of arrival, as part of the replicated state.
///
/// Such a command is not finished. The leader logs it again when its keys are free (`Replica.retryQueued`), so that
/// WATCH, waiters and scripts treat it like any new command. Meanwhile no new transaction gets its keys: nobody starves.
struct LockQueue {
    struct CommandID: Hashable {
        let origin: Origin
        let number: UInt64
    }

    struct Command {
        let id: CommandID
        /// The command of the same client that this one waits behind; 0 if it waits for its own keys.
        let previous: UInt64
        let footprint: Footprint
        /// As in a run, without the leader's decisions.
        let bytes: [UInt8]
        /// The entry in which it was last tried.
        let triedAt: LogIndex

        var isStep: Bool { bytes[0] == CommandKind.step.rawValue }
        fileprivate var byteCount: Int { bytes.count + 8 * footprint.keys.count }
    }

    /// The keys that some commands wait for.
    struct Claims {
        /// By key, whether one of them writes it.
        private var keys: [UInt64: Bool] = [:]
        private var isAll = false

        mutating func add(_ footprint: Footprint) {
            if footprint.isAll { isAll = true }
            for key in footprint.keys where keys[key] != true { keys[key] = footprint.writes }
        }

        func overlap(_ footprint: Footprint) -> Bool {
            if isAll || footprint.isAll && !keys.isEmpty { return true }
            return footprint.keys.contains { key in
                keys[key].map { $0 || footprint.writes } ?? false
            }
        }
    }

    private(set) var commands = Deque<Command>()
    private var ids: Set<CommandID> = []
    private var byteCount = 0

    var isEmpty: Bool { commands.isEmpty }

    func contains(_ id: CommandID) -> Bool { ids.contains(id) }

    /// Whether a command in front of `id` waits for some of these keys.
    func claims(_ footprint: Footprint, before id: CommandID? = nil) -> Bool {
        guard !isEmpty else { return false }
        var wanted = Claims()
        wanted.add(footprint)
        for command in commands {
            if command.id == id { break }
            if command.previous == 0, wanted.overlap(command.footprint) { return true }
        }
        return false
    }

    /// Adds a command; one that is here already keeps its place. False if there is no space.
    mutating func add(_ command: Command) -> Bool {
        if contains(command.id), let at = commands.firstIndex(where: { $0.id == command.id }) {
            byteCount += command.byteCount - commands[at].byteCount
            commands[at] = command
            return true
        }
        guard commands.count < ReplicationLimits.lockQueueCommandsMax,
            byteCount < ReplicationLimits.lockQueueBytesMax
        else { return false }
        append(command)
        return true
    }

    private mutating func append(_ command: Command) {
        ids.insert(command.id)
        commands.append(command)
        byteCount += command.byteCount
    }

    mutating func remove(_ id: CommandID) {
        guard ids.remove(id) != nil, let at = commands.firstIndex(where: { $0.id == id }) else {
            return
        }
        byteCount -= commands.remove(at: at).byteCount
    }

    func checkInvariants() {
        invariant(ids.count == commands.count, "a command waits for locks twice")
        invariant(
            byteCount == commands.reduce(0) { $0 + $1.byteCount },
            "the lock queue miscounts its bytes")
    }
}

// In an image: count | (origin | number | previous | footprint | length | bytes | tried at) ...
extension LockQueue {
    func encode(into image: inout ByteBuffer) {
        image.append(varint: UInt64(commands.count))
        for command in commands {
            command.id.origin.encode(into: &image)
            image.append(varint: command.id.number)
            image.append(varint: command.previous)
            command.footprint.encode(into: &image)
            image.append(lengthPrefixed: command.bytes.span)
            image.append(varint: command.triedAt)
        }
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        for _ in 0..<(try reader.readCount()) {
            let command = Command(
                id: CommandID(origin: try Origin(from: &reader), number: try reader.readVarint()),
                previous: try reader.readVarint(), footprint: try Footprint(from: &reader),
                bytes: try reader.readLengthPrefixed().copied, triedAt: try reader.readVarint())
            guard command.bytes.count >= LoggedCommand.encodedBytesMin, !contains(command.id) else {
                throw .invalid("command that waits for locks")
            }
            append(command)
        }
    }
}
