public import Bytes
public import RESP
public import Slots
public import Store

/// The scripts and function libraries of a group: part of its replicated state.
///
/// SCRIPT LOAD and FUNCTION LOAD put theirs into every group. EVAL leaves its script in the group that
/// ran it; of those, only the newest `evaluatedMax` stay, as in Redis 7.4. A client whose script is gone
/// gets NOSCRIPT, and sends the script again.
///
/// A group that lacks a script first asks the other groups. A cache on the client's node would serve only that node's
/// connections, and SCRIPT FLUSH would have to reach every node.
public struct ScriptRegistry: StatePart {
    private struct Script {
        var body: [UInt8]
        /// By SCRIPT LOAD, so that only SCRIPT FLUSH removes it.
        var isLoaded: Bool
        var serial: UInt64
    }

    /// Scripts known only from EVAL.
    public static let evaluatedMax = 500
    /// The maximum total size of the scripts known only from EVAL, not counting the newest one.
    static let evaluatedBytesMax = 4 << 20
    /// Bytes of all scripts and libraries. Snapshots copy them at once.
    public static let bytesMax = 64 << 20
    /// Functions of all libraries. Replicas index a library's functions at once.
    public static let functionsMax = 10_000
    /// Counted for each script, besides its text.
    private static let overheadBytes = 128
    private static let deletedLibrariesMax = 64

    private var scripts: [SHA1: Script] = [:]
    /// The scripts of EVAL, oldest first. Some may have been loaded or removed since.
    private var evaluated: [(serial: UInt64, digest: SHA1)] = []
    private var evaluatedCount = 0
    private var lastSerial: UInt64 = 0
    /// Sorted by name.
    public private(set) var libraries: [ScriptLibrary] = []
    /// The function and its library's name, by `ScriptLibrary.Function.key`.
    private var functions: [[UInt8]: (library: [UInt8], function: ScriptLibrary.Function)] = [:]
    /// Changes whenever the libraries do. Not part of the state.
    public private(set) var librariesVersion = 0
    /// Digests of the names of the last libraries that were deleted, oldest first. Not part of the state.
    private var deletedLibraries: [SHA1] = []
    public private(set) var byteCount = 0

    public init() {}

    public var isEmpty: Bool { scripts.isEmpty && libraries.isEmpty }
    public var scriptCount: Int { scripts.count }
    public var functionCount: Int { functions.count }

    /// Whether so many more bytes would be too many.
    public func hasCapacity(for bytes: Int) -> Bool { byteCount + bytes <= Self.bytesMax }

    // MARK: Scripts

    public func contains(_ digest: SHA1) -> Bool { scripts[digest] != nil }

    public func body(of digest: SHA1) -> [UInt8]? { scripts[digest]?.body }

    /// Adds a script, unless there is no space for it.
    ///
    /// - Parameter isLoaded: by SCRIPT LOAD, and not by EVAL.
    public mutating func add(_ body: [UInt8], isLoaded: Bool) {
        let digest = SHA1(of: body.span)
        if let known = scripts[digest] {
            if isLoaded, !known.isLoaded {
                scripts[digest]?.isLoaded = true
                evaluatedCount -= 1
            }
            return
        }
        let size = body.count + Self.overheadBytes
        guard hasCapacity(for: size) else { return }
        lastSerial += 1
        scripts[digest] = Script(body: body, isLoaded: isLoaded, serial: lastSerial)
        byteCount += size
        guard !isLoaded else { return }
        evaluated.append((lastSerial, digest))
        evaluatedCount += 1
        var bytes = 0
        if byteCount > Self.evaluatedBytesMax {
            bytes = scripts.values.reduce(-body.count) { $0 + ($1.isLoaded ? 0 : $1.body.count) }
        }
        while evaluatedCount > Self.evaluatedMax || bytes > Self.evaluatedBytesMax {
            bytes -= removeOldest()
        }
    }

    /// Returns the length of the text that was removed.
    private mutating func removeOldest() -> Int {
        let (serial, digest) = evaluated.removeFirst()
        guard let script = scripts[digest], !script.isLoaded, script.serial == serial else {
            return 0
        }
        scripts[digest] = nil
        byteCount -= script.body.count + Self.overheadBytes
        evaluatedCount -= 1
        return script.body.count
    }

    public mutating func removeScripts() {
        for script in scripts.values { byteCount -= script.body.count + Self.overheadBytes }
        scripts = [:]
        evaluated = []
        evaluatedCount = 0
    }

    // MARK: Libraries

    /// The function with this name, in any case, and the position of its library.
    public func function(_ name: Span<UInt8>) -> (library: Int, function: ScriptLibrary.Function)? {
        guard name.count <= byteCount, let found = functions[ScriptLibrary.Function.key(for: name)]
        else { return nil }
        return (insertionPoint(for: found.library), found.function)
    }

    public func library(_ name: [UInt8]) -> Int? {
        let position = insertionPoint(for: name)
        return position < libraries.count && libraries[position].name == name ? position : nil
    }

    /// The position of the first library whose name is not smaller.
    private func insertionPoint(for name: [UInt8]) -> Int {
        libraries.partitionPoint { !$0.name.lexicographicallyPrecedes(name) }
    }

    /// Why a library cannot be added; nil if it can.
    public func refusal(of library: ScriptLibrary, replaces: Bool) -> String? {
        let old = self.library(library.name)
        if old != nil, !replaces {
            return "ERR Library '\(String(decoding: library.name, as: UTF8.self))' already exists"
        }
        for function in library.functions {
            if let known = self.function(function.name.span), known.library != old {
                return
                    "ERR Function \(String(decoding: function.name, as: UTF8.self)) already exists"
            }
        }
        if !hasCapacity(for: Self.size(library)) { return Self.fullError }
        let replaced = old.map { libraries[$0].functions.count } ?? 0
        if functionCount - replaced + library.functions.count > Self.functionsMax {
            return "ERR There would be more than \(Self.functionsMax) functions, remove some"
        }
        return nil
    }

    /// Not in Redis, which has no such limit.
    public static let fullError = "ERR Scripts and functions take more than 64 MB, remove some"

    private static func size(_ library: ScriptLibrary) -> Int {
        library.functions.reduce(library.code.count + overheadBytes) {
            $0 + $1.name.count + ($1.description?.count ?? 0) + overheadBytes
        }
    }

    /// Adds a library, or replaces the one with the same name.
    public mutating func add(_ library: ScriptLibrary) {
        remove(library: library.name)
        libraries.insert(library, at: insertionPoint(for: library.name))
        for function in library.functions {
            functions[ScriptLibrary.Function.key(for: function.name.span)] = (
                library.name, function
            )
        }
        byteCount += Self.size(library)
        librariesVersion += 1
    }

    /// Returns false if there is no such library.
    @discardableResult
    public mutating func remove(library name: [UInt8]) -> Bool {
        guard let position = library(name) else { return false }
        let library = libraries.remove(at: position)
        for function in library.functions {
            functions[ScriptLibrary.Function.key(for: function.name.span)] = nil
        }
        byteCount -= Self.size(library)
        librariesVersion += 1
        return true
    }

    /// FUNCTION DELETE. Returns false if there is no such library.
    public mutating func delete(library name: [UInt8]) -> Bool {
        guard remove(library: name) else { return false }
        deletedLibraries =
            deletedLibraries.suffix(Self.deletedLibrariesMax - 1) + [SHA1(of: name.span)]
        return true
    }

    /// Whether one of the last deletions that this replica has applied was of this library.
    public func hasDeleted(library name: [UInt8]) -> Bool {
        deletedLibraries.contains(SHA1(of: name.span))
    }

    public mutating func removeLibraries() {
        for library in libraries { byteCount -= Self.size(library) }
        libraries = []
        functions = [:]
        librariesVersion += 1
    }

    /// Carries out what a leader has logged for a change that needed an interpreter: `SCRIPT LOAD body`,
    /// `EVAL body 0`, `FUNCTION LOAD library` with an encoded `ScriptLibrary`, or with nothing, which removes all.
    public mutating func adopt(_ change: Request) throws(DecodeError) {
        if change.matches(0, "eval") {
            add(change[1].copied, isLoaded: false)
        } else if change.matches(0, "script") {
            add(change[2].copied, isLoaded: true)
        } else if change[2].isEmpty {
            removeLibraries()
        } else {
            var reader = ByteReader(change[2])
            add(try ScriptLibrary(from: &reader))
        }
    }

    public func split(at slot: HashSlot) -> Self { self }

    /// Takes the libraries and scripts of all groups, as far as the limits allow. Of libraries with one name, the first stays.
    public static func merging(_ sources: [Source], into slots: SlotRange) -> Self {
        var merged = Self()
        for (_, source) in sources {
            for library in source.libraries
            where merged.refusal(of: library, replaces: false) == nil {
                merged.add(library)
            }
            // Most scripts are in every group, and need not be hashed again.
            for (digest, script) in source.scripts.sorted(by: { $0.value.serial < $1.value.serial })
            where merged.scripts[digest]?.isLoaded != script.isLoaded {
                merged.add(script.body, isLoaded: script.isLoaded)
            }
        }
        return merged
    }

    /// Returns to an earlier state, after a speculative execution.
    public mutating func restore(_ earlier: ScriptRegistry) {
        let version = librariesVersion
        self = earlier
        // A version number must never be reused for a different set of libraries.
        if version != librariesVersion { librariesVersion = version + 1 }
    }

    // MARK: Images
    //
    //     count | (0 or 1: loaded | body) ...  oldest first | count | library ...

    private var ordered: [Script] { scripts.values.sorted { $0.serial < $1.serial } }

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(varint: UInt64(scripts.count))
        for script in ordered {
            bytes.append(script.isLoaded ? 1 : 0)
            bytes.append(lengthPrefixed: script.body.span)
        }
        bytes.append(varint: UInt64(libraries.count))
        for library in libraries { library.encode(into: &bytes) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.readCount()) {
            let isLoaded = try reader.read(UInt8.self) != 0
            add(try reader.readLengthPrefixed().copied, isLoaded: isLoaded)
        }
        for _ in 0..<(try reader.readCount()) { add(try ScriptLibrary(from: &reader)) }
    }

    public var isUnused: Bool { isEmpty }

    /// Too large for a consistency check.
    public func feed(_ slice: CheckedSlice, into hash: inout StateHash) {}

    public func checkInvariants() {
        var bytes = 0
        var count = 0
        for (digest, script) in scripts {
            invariant(SHA1(of: script.body.span) == digest, "a script under another's name")
            bytes += script.body.count + Self.overheadBytes
            if !script.isLoaded { count += 1 }
        }
        invariant(count == evaluatedCount && count <= evaluated.count, "scripts are miscounted")
        for library in libraries { bytes += Self.size(library) }
        invariant(bytes == byteCount, "scripts miscount their bytes")
    }
}
