internal import Bytes
internal import Cryptography
internal import WAL

/// The data directory of one node: segment files by number, and the small files beside them.
///
/// What is not synced is lost in part when the power fails: sectors of files, and changes of names.
/// A killed process loses nothing, because the operating system keeps its cache.
final class VirtualDisk: WALSource {
    private var files: [UInt64: VirtualFile] = [:]
    /// How to undo each change of a name that is not synced, oldest first.
    private(set) var unsyncedNames: [(VirtualDisk) -> Void] = []
    /// The files with copies of the log's small state.
    private var stateFiles = [VirtualFile](repeating: VirtualFile(), count: WALStateCopy.slots)
    /// The log thread's record of what is durable. It
    /// survives a kill, but may be lost when power fails.
    var mark: WALMark?
    /// Sectors that currently cannot be read: EIO for every read that touches one.
    var badSectors: Set<WALPosition> = []
    /// Nil unless the log is encrypted.
    var cipher: RecordCipher?

    /// A copy that includes what is not synced.
    func copy() -> VirtualDisk {
        let copy = VirtualDisk()
        copy.files = files
        copy.unsyncedNames = unsyncedNames
        copy.stateFiles = stateFiles
        copy.mark = mark
        copy.cipher = cipher
        copy.badSectors = badSectors
        return copy
    }

    // Segments

    /// The segments that exist, ascending.
    var segments: [UInt64] { files.keys.sorted() }

    /// 0 if the file does not exist.
    func size(of segment: UInt64) -> Int { files[segment]?.size ?? 0 }

    /// A segment's bytes. Those that are set are durable at once.
    subscript(segment: UInt64) -> [UInt8] {
        get { read(segment, offset: 0, count: size(of: segment)) ?? [] }
        set { files[segment] = VirtualFile(newValue) }
    }

    /// Creates a file of `bytes` zeros. One that exists keeps its contents and grows if necessary.
    func create(_ segment: UInt64, bytes: Int) {
        if files[segment] == nil { unsyncedNames.append { $0.files[segment] = nil } }
        files[segment, default: VirtualFile()].grow(to: bytes)
    }

    func rename(_ old: UInt64, to segment: UInt64) {
        invariant(files[segment] == nil, "a file would be lost")
        invariant(files[old] != nil, "segment \(old), to be renamed, does not exist")
        files[segment] = files.removeValue(forKey: old)
        unsyncedNames.append { disk in
            guard disk.files[old] == nil else { return }
            disk.files[old] = disk.files.removeValue(forKey: segment)
        }
    }

    /// Renames a segment's file for reuse by another segment. Its first sector is durably zeroed;
    /// the rest keeps its old contents.
    func recycle(_ old: UInt64, as segment: UInt64) {
        write(old, offset: 0, bytes: [UInt8](repeating: 0, count: VirtualFile.sectorBytes))
        sync(old)
        rename(old, to: segment)
    }

    func remove(_ segment: UInt64) {
        guard let file = files.removeValue(forKey: segment) else { return }
        unsyncedNames.append { $0.files[segment] = $0.files[segment] ?? file }
    }

    func write(_ segment: UInt64, offset: Int, bytes: [UInt8]) {
        invariant(files[segment] != nil, "a write to segment \(segment), which does not exist")
        files[segment]?.write(offset: offset, bytes: bytes)
    }

    func sync(_ segment: UInt64) {
        invariant(files[segment] != nil, "a sync of segment \(segment), which does not exist")
        files[segment]?.sync()
    }

    /// Makes created, renamed and removed names durable.
    func syncNames() { unsyncedNames = [] }

    /// What a start does before recovery: whatever that reads must survive a later crash.
    func syncAll() {
        syncNames()
        for segment in segments { sync(segment) }
        syncStateFiles()
    }

    /// Reads up to `count` bytes, fewer at the end of the file. Nil if the file does not exist.
    func read(_ segment: UInt64, offset: Int, count: Int) -> [UInt8]? {
        files[segment]?.read(offset: offset, count: count)
    }

    func read(_ position: WALPosition, count: Int, into bytes: inout ByteBuffer) throws(WALError) {
        let (start, end) = (position.offset, position.offset + count)
        for bad in badSectors
        where bad.segment == position.segment && bad.offset < end
            && bad.offset + VirtualFile.sectorBytes > start
        {
            throw .unreadable(position, errno: 5)
        }
        bytes.append(read(position.segment, offset: start, count: count) ?? [])
    }

    /// Flips one bit, durably.
    func flip(_ segment: UInt64, _ offset: Int, bit: Int = 0) {
        files[segment]?.flipBit(offset: offset, bit: bit)
    }

    // Copies of the small state

    var stateCopies: WALStateCopies {
        WALStateCopies { slot in
            let file = stateFiles[slot]
            return ByteBuffer(copying: file.read(offset: 0, count: file.size).span)
        }
    }

    /// Writes over the old copy. Durable after `syncStateFiles`.
    func write(_ copy: WALStateCopy) {
        stateFiles[copy.slot].write(offset: 0, bytes: copy.encode().copyBytes())
    }

    func syncStateFiles() {
        for slot in stateFiles.indices { stateFiles[slot].sync() }
    }

    /// The size of a copy's file; 0 if it was never written.
    func stateFileBytes(_ slot: Int) -> Int { stateFiles[slot].size }

    func stateByte(_ slot: Int, offset: Int) -> UInt8? {
        stateFiles[slot].read(offset: offset, count: 1).first
    }

    /// Flips one bit of a state copy, durably.
    func flipState(_ slot: Int, _ offset: Int, bit: Int = 0) {
        stateFiles[slot].flipBit(offset: offset, bit: bit)
    }

    /// Repairs a damaged log as a start does.
    ///
    /// - Parameter goOn: asked before each step; `false` is a crash.
    /// - Returns: whether all steps were done.
    @discardableResult
    func carryOut(_ repair: WALRepair, goOn: () -> Bool = { true }) -> Bool {
        guard goOn() else { return false }
        // A whole new file takes the old one's name.
        let (slot, old) = (repair.intent.slot, stateFiles[repair.intent.slot])
        stateFiles[slot] = VirtualFile(repair.intent.encode().copyBytes())
        unsyncedNames.append { $0.stateFiles[slot] = old }
        guard goOn() else { return false }
        syncNames()
        guard goOn() else { return false }
        mark = nil
        for segment in repair.setAside {
            guard goOn() else { return false }
            remove(segment)
            guard goOn() else { return false }
            syncNames()
        }
        return true
    }

    // Power

    /// The offsets of the written sectors that are not synced, in the order of `powerCut`.
    var dirtyOffsets: [Int] {
        (stateFiles + segments.compactMap { files[$0] })
            .flatMap { $0.dirty.map { $0 * VirtualFile.sectorBytes } }
    }

    /// The power fails.
    ///
    /// - Parameters:
    ///   - keepsName: whether the latest unsynced change of a name survives, then the one before it,
    ///     and so on.
    ///   - keeping: how many bytes survive of an unsynced sector, given its number.
    /// - Returns: how many sectors lost their latest contents.
    @discardableResult
    func powerCut(keepsName: () -> Bool = { true }, keeping: (_ sector: Int) -> Int) -> Int {
        for undo in unsyncedNames.reversed() where !keepsName() { undo(self) }
        unsyncedNames = []
        var sectors = 0
        func next() -> Int {
            sectors += 1
            return keeping(sectors - 1)
        }
        var lost = 0
        for slot in stateFiles.indices { lost += stateFiles[slot].powerCut(keeping: next) }
        for segment in segments { lost += files[segment]?.powerCut(keeping: next) ?? 0 }
        return lost
    }

    /// The power fails, but names survive: the log thread syncs them before it reports.
    ///
    /// - Parameters:
    ///   - survival: the chance of each unsynced sector.
    ///   - keepsMark: the mark survives; by chance it had been written back before.
    func powerCut(survival: Double, keepsMark: Bool = false, random: inout SeededGenerator) -> Int {
        if !random.happens(survival), !keepsMark { mark = nil }
        return powerCut { _ in random.happens(survival) ? VirtualFile.sectorBytes : 0 }
    }

    /// A hash over all files, for comparing runs.
    var checksum: UInt32 {
        var word = ByteBuffer()
        for segment in segments {
            word.append(littleEndian: segment)
            word.append(littleEndian: files[segment]?.checksum ?? 0)
        }
        for file in stateFiles { word.append(littleEndian: file.checksum) }
        return CRC32C.checksum(word.readable)
    }
}
