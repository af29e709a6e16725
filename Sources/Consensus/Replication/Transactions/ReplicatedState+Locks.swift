internal import Bytes
internal import Commands
internal import RESP

// What locks mean for other commands.
extension ReplicatedState {
    var hasLocks: Bool { !transactions.parts.isEmpty }

    /// Whether a read must not be executed now: a transaction that may have been decided can write its keys.
    ///
    /// Reads of all keys, like SCAN, proceed. They are not atomic over groups anyway, and a transaction is acknowledged only
    /// when its writes are in place.
    func isLocked(reading request: Request, _ spec: CommandSpec) -> Bool {
        guard hasLocks, case .keyed = spec.scope else { return false }
        var footprint = Footprint()
        footprint.add(request, spec, sessionKey, in: nil)
        return transactions.blocks(footprint)
    }

    /// The keys of a logged command if it must wait for them, otherwise nil.
    ///
    /// - Parameter number: by which it may have a place in the lock queue.
    func awaitedKeys(
        of command: borrowing LoggedCommand, _ number: UInt64, from origin: Origin
    ) throws(DecodeError) -> Footprint? {
        let kind = command.kind
        // The leader has looked at the locks while it ran a script.
        guard hasLocks || !lockQueue.isEmpty, kind != .effects, kind != .returned,
            command.flags.isDisjoint(with: [.abandoned, .growthRefused])
        else { return nil }
        let footprint: Footprint?
        if command.flags.contains(.large) {
            footprint =
                reassembly.lend(origin: origin, try LargeReference(decoding: command.arguments)) {
                    kind.version(for: $0) == nil ? nil : self.footprint(of: $0, kind)
                } ?? nil
        } else if kind == .step {
            // Without a decoder, which would allocate for every step.
            var reader = ByteReader(command.arguments)
            _ = try reader.readCount()
            footprint = self.footprint(ofWaitingStep: try reader.readLengthPrefixed())
        } else {
            var decoder = ArgumentDecoder()
            _ = try decoder.decode(command.arguments)
            footprint = self.footprint(of: decoder.request(over: command.arguments), kind)
        }
        guard let footprint else { return nil }
        if transactions.blocks(footprint) { return footprint }
        let id = LockQueue.CommandID(origin: origin, number: number)
        return kind == .step && lockQueue.claims(footprint, before: id) ? footprint : nil
    }

    private func footprint(ofWaitingStep bytes: Span<UInt8>) -> Footprint? {
        let (step, rest) = TransactionStep.decoding(bytes)
        guard step.options.contains([.first, .waits]) else { return nil }
        return footprint(of: step, bytes.extracting(rest))
    }

    /// Nil for a command that never waits.
    private func footprint(of request: Request, _ kind: CommandKind) -> Footprint? {
        if kind == .step { return footprint(ofWaitingStep: request[0]) }
        var footprint = Footprint()
        let hash = sessionKey
        kind.forEachCommand(of: request, database: 0, withConditions: true) { command, spec, _ in
            footprint.add(command, spec, hash, in: nil)
        }
        return footprint
    }

    func footprint(of step: TransactionStep, _ operations: Span<UInt8>) -> Footprint {
        var footprint = Footprint()
        let hash = sessionKey
        let slots = slots
        Operation.forEach(in: operations) { _, command, spec, _ in
            footprint.add(command, spec, hash, in: slots)
        }
        footprint.writes = !step.options.contains(.shares)
        return footprint
    }

    /// Keeps a command for later. False if there is no space: its origin must send it again then.
    ///
    /// - Parameter previous: the command that it waits behind, or 0.
    mutating func queue(
        _ command: borrowing LoggedCommand, _ id: LockQueue.CommandID,
        for keys: Footprint = Footprint(),
        behind previous: UInt64 = 0
    ) -> Bool {
        // It has lost its arguments, or may not fit the state by then.
        guard !command.flags.contains(.growthRefused), command.kind != .effects else {
            return false
        }
        var bytes = ByteBuffer()
        LoggedCommand.encodeHead(
            command.kind, flags: command.flags.subtracting(.decisions),
            database: Int(command.database),
            slotsEnd: command.slotsEnd, after: command.after,
            argumentBytes: command.arguments.count, into: &bytes)
        bytes.append(command.arguments)
        return lockQueue.add(
            LockQueue.Command(
                id: id, previous: previous, footprint: keys, bytes: bytes.copyBytes(),
                triedAt: applied))
    }
}
