internal import Bytes
internal import Store

/// All that cross-group transactions leave in a group's state.
struct TransactionState {
    var table = TransactionTable()
    var lockQueue = LockQueue()
    var returned = ReturnedCommands()
}

extension TransactionState: UninheritedPart {
    var isUnused: Bool { table.isEmpty && lockQueue.isEmpty && returned.isEmpty }
    var byteCount: Int { table.byteCount }

    func encode(into image: inout ByteBuffer) {
        table.encode(into: &image)
        lockQueue.encode(into: &image)
        returned.encode(into: &image)
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        table = try TransactionTable(decoding: &reader)
        lockQueue = try LockQueue(decoding: &reader)
        returned = try ReturnedCommands(decoding: &reader)
    }

    /// Too large for a consistency check.
    func feed(_ slice: CheckedSlice, into hash: inout StateHash) {}

    func checkInvariants() {
        table.checkInvariants()
        lockQueue.checkInvariants()
    }
}
