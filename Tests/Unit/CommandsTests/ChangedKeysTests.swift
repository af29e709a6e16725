import Testing

@testable import Commands

struct ChangedKeysTests {
    private func add(_ key: [UInt8], in database: Int = 0, to journal: DirtyKeyJournal) {
        journal.add(key.span, in: database, by: 0, entry: 1)
    }

    @Test func `neither a long key nor a split loses names`() {
        let changes = ChangedKeys()
        let journal = DirtyKeyJournal(feeding: changes)
        let long = [UInt8](repeating: 7, count: DirtyKeyJournal.keyBytesMax + 1)
        add([1], to: journal)
        add(long, to: journal)
        journal.truncate(upTo: 2)
        #expect(changes[0] == .keys([[1], long]))
    }

    @Test func `too many names make their own database unknown until it is copied`() {
        let changes = ChangedKeys(bytesMax: 1000)
        let journal = DirtyKeyJournal(feeding: changes)
        for byte in UInt8(0)..<100 {
            add([byte], to: journal)
            add([1], in: 1, to: journal)
        }
        #expect(changes[0] == .unknown)
        #expect(changes[1] == .keys([[1]]))
        changes.clear(0)
        add([2], to: journal)
        #expect(changes[0] == .keys([[2]]))
    }
}
