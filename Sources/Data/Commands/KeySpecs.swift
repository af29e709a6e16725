public import RESP

/// How a command uses a key, in the order in which COMMAND INFO prints the flags.
public struct KeyFlags: OptionSet, Sendable {
    public let rawValue: UInt16
    public init(rawValue: UInt16) { self.rawValue = rawValue }
    private init(bit: UInt16) { rawValue = 1 << bit }

    /// Access to the key itself: reads it, reads and writes it, overwrites it, or removes it.
    public static let ro = KeyFlags(bit: 0)
    public static let rw = KeyFlags(bit: 1)
    public static let ow = KeyFlags(bit: 2)
    public static let rm = KeyFlags(bit: 3)
    /// Access to the user data in it: returns, changes, adds or deletes some.
    public static let access = KeyFlags(bit: 4)
    public static let update = KeyFlags(bit: 5)
    public static let insert = KeyFlags(bit: 6)
    public static let delete = KeyFlags(bit: 7)
    public static let notKey = KeyFlags(bit: 8)
    public static let incomplete = KeyFlags(bit: 9)
    public static let variableFlags = KeyFlags(bit: 10)

    static let names: [StaticString] = [
        "RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete",
        "variable_flags",
    ]
}

/// A range of keys among a command's arguments.
public struct KeySpec: Sendable {
    public enum Search: UInt8, Sendable {
        /// From `begin` to `last`, which counts from `begin`, or from the end if it is negative.
        case range
        /// The argument at `begin` is the number of keys that follow it.
        case counted
        /// The argument after the option STORE or STOREDIST, which is at `begin` or later.
        case store, storedist
        /// The first half of the arguments after XREAD's STREAMS.
        case streams
        /// The argument after SORT's last STORE, if there is one.
        case sortStore
        /// No arguments: SORT makes the names of the keys from patterns and elements.
        case derived
        /// MIGRATE's key at `begin`, or if that is empty, the arguments after KEYS.
        case migrated

        /// The option that the key follows.
        var keyword: StaticString? {
            switch self {
            case .range, .counted, .sortStore, .derived, .migrated: nil
            case .store: "STORE"
            case .storedist: "STOREDIST"
            case .streams: "STREAMS"
            }
        }
    }

    private(set) var flags: KeyFlags
    let search: Search
    let begin: Int8
    let last: Int8
    let step: Int8
    /// The index in `notesTexts` plus one: a string here would make every spec larger.
    private let notesNumber: UInt8

    private static let notesTexts: [StaticString] = [
        "SET also reads the old value when it is given GET",
        "The expiry options modify the key",
        "GET only reads; SET and INCRBY also write",
        "Flagged RW for compatibility; Skein does not modify the key",
        "A script may read and write any key that it is given",
        "A read-only script may read any key that it is given",
        "BY and GET patterns name keys that are known only once the elements are read",
        "The destination follows STORE, which has no fixed position",
        "MAXLEN and MINID can remove existing entries",
    ]

    /// The notes about the flags for COMMAND INFO.
    var notes: StaticString? { notesNumber == 0 ? nil : Self.notesTexts[Int(notesNumber) - 1] }

    private init(
        _ flags: KeyFlags, _ search: Search, _ begin: Int8, last: Int8, step: Int8, notes: UInt8
    ) {
        self.flags = flags
        self.search = search
        self.begin = begin
        self.last = last
        self.step = step
        notesNumber = notes
    }

    /// The keys of SET, GETEX, BITFIELD and PFCOUNT, with notes.
    public static let ofSet = KeySpec(
        [.rw, .access, .update, .variableFlags], .range, 1, last: 0, step: 1, notes: 1)
    public static let ofGetex = KeySpec(
        [.rw, .access, .update], .range, 1, last: 0, step: 1, notes: 2)
    public static let ofBitfield = KeySpec(
        [.rw, .access, .update, .variableFlags], .range, 1, last: 0, step: 1, notes: 3)
    public static let ofPfcount = KeySpec([.rw, .access], .range, 1, last: -1, step: 1, notes: 4)

    public static let ofXadd = KeySpec([.rw, .update], .range, 1, last: 0, step: 1, notes: 9)

    /// The keys of XREAD and XREADGROUP, whose option STREAMS is at position `begin` or later.
    public static func streams(from begin: Int8) -> KeySpec {
        KeySpec([.ro, .access], .streams, begin, last: -1, step: 1, notes: 0)
    }

    /// The keys of SORT besides the one that it sorts.
    public static let ofSortPatterns = KeySpec(
        [.ro, .access], .derived, 1, last: 0, step: 1, notes: 7)
    public static let ofSortStore = KeySpec(
        [.ow, .update], .sortStore, 1, last: 0, step: 1, notes: 8)

    /// The keys of EVAL and FCALL, and of their variants that only read. EVALSHA has no notes.
    public static func ofScript(reads: Bool, hasNotes: Bool) -> KeySpec {
        KeySpec(
            reads ? [.ro, .access] : [.rw, .access, .update], .counted, 2, last: 0, step: 1,
            notes: hasNotes ? (reads ? 6 : 5) : 0)
    }

    /// A copy of this key specification without its flags.
    fileprivate var withoutFlags: KeySpec {
        var copy = self
        copy.flags = []
        return copy
    }

    /// One key at position `begin`.
    public static func at(_ begin: Int8, _ flags: KeyFlags) -> KeySpec {
        KeySpec(flags, .range, begin, last: 0, step: 1, notes: 0)
    }

    /// Every `step`-th argument from position `begin` to `last` (-1 is the last argument).
    public static func from(_ begin: Int8, to last: Int8, step: Int8 = 1, _ flags: KeyFlags)
        -> KeySpec
    {
        KeySpec(flags, .range, begin, last: last, step: step, notes: 0)
    }

    /// The keys after position `begin`, where an argument gives their number.
    public static func counted(at begin: Int8, step: Int8 = 1, _ flags: KeyFlags) -> KeySpec {
        KeySpec(flags, .counted, begin, last: 0, step: step, notes: 0)
    }

    public static let ofMigrate = KeySpec(
        [.rw, .access, .delete, .incomplete], .migrated, 3, last: 0, step: 1, notes: 0)

    /// The key after the option STORE or STOREDIST, which is at position `begin` or later.
    public static func option(_ search: Search, from begin: Int8) -> KeySpec {
        KeySpec([.ow, .update], search, begin, last: 0, step: 1, notes: 0)
    }
}

/// The ranges of keys of a command.
public struct KeySpecs: Sendable {
    public let first: KeySpec?
    let second: KeySpec?
    private(set) var third: KeySpec?

    public static let none = KeySpecs(first: nil, second: nil)

    /// Most commands have one key, their first argument. These say what they do with the user data
    /// in it; `inspect` returns only facts about the data, such as a length.
    public static let inspect = one(.at(1, .ro))
    public static let read = one(.at(1, [.ro, .access]))
    public static let insert = one(.at(1, [.rw, .insert]))
    public static let update = one(.at(1, [.rw, .update]))
    public static let delete = one(.at(1, [.rw, .delete]))
    public static let readAndUpdate = one(.at(1, [.rw, .access, .update]))
    public static let readAndDelete = one(.at(1, [.rw, .access, .delete]))

    public static func one(_ spec: KeySpec) -> KeySpecs { KeySpecs(first: spec, second: nil) }

    public static func two(_ first: KeySpec, _ second: KeySpec) -> KeySpecs {
        KeySpecs(first: first, second: second)
    }

    public static func three(_ first: KeySpec, _ second: KeySpec, _ third: KeySpec) -> KeySpecs {
        KeySpecs(first: first, second: second, third: third)
    }

    /// The keys of GEORADIUS, whose options begin at position `options`.
    public static func geoRadius(options: Int8) -> KeySpecs {
        KeySpecs(
            first: .at(1, [.ro, .access]), second: .option(.store, from: options),
            third: .option(.storedist, from: options))
    }

    var count: Int { (first == nil ? 0 : 1) + (second == nil ? 0 : 1) + (third == nil ? 0 : 1) }

    /// First key, last key and step, in the format of older Redis versions; zeros if they depend on
    /// the arguments.
    var legacyRange: (first: Int, last: Int, step: Int) {
        guard let first, first.search == .range else { return (0, 0, 0) }
        let begin = Int(first.begin)
        func last(_ spec: KeySpec) -> Int {
            spec.last >= 0 ? Int(spec.begin) + Int(spec.last) : Int(spec.last)
        }
        guard let second, second.search == .range, first.last == 0 else {
            return (begin, last(first), Int(first.step))
        }
        return (begin, last(second), 1)
    }

    /// Calls `body` with the position of every key that `request` may use. Keys whose arguments are
    /// inconsistent (their number is not a number, or is too large) are left out: the handler replies
    /// with the error, and that can happen anywhere.
    public func forEachKey(of request: borrowing Request, _ body: (Int) -> Void) {
        _ = first?.forEachKey(of: request, from: 0, repeats: true, body)
        _ = second?.forEachKey(of: request, from: 0, repeats: true, body)
        _ = third?.forEachKey(of: request, from: 0, repeats: true, body)
    }

    /// Calls `body` with the position and the specification of every key, for COMMAND GETKEYS. Returns false if some
    /// arguments are inconsistent.
    ///
    /// - Parameter start: the position of the command's name in `request`.
    func forEachKey(
        of request: borrowing Request, from start: Int, _ body: (Int, KeySpec) -> Void
    ) -> Bool {
        let isMisspelt =
            first?.isMisspelt(in: request, start) == true
            || second?.isMisspelt(in: request, start) == true
        guard !isMisspelt else {
            // In this case Redis lists the destination last, and without flags.
            return Self.visit(second?.withoutFlags, request, start, body)
                && Self.visit(first?.withoutFlags, request, start, body)
        }
        return Self.visit(first, request, start, body) && Self.visit(second, request, start, body)
            && Self.visit(third, request, start, body)
    }

    private static func visit(
        _ spec: KeySpec?, _ request: borrowing Request, _ start: Int, _ body: (Int, KeySpec) -> Void
    ) -> Bool {
        guard let spec else { return true }
        return spec.forEachKey(of: request, from: start) { body($0, spec) }
    }
}

extension KeySpec {
    /// Returns false without calling `body` if the arguments are inconsistent.
    ///
    /// - Parameter repeats: whether to look for an option more than once. The last one counts, but
    ///   Redis names only the first.
    fileprivate func forEachKey(
        of request: borrowing Request, from start: Int, repeats: Bool = false, _ body: (Int) -> Void
    ) -> Bool {
        var position = start + Int(begin)
        if search == .streams {
            let keys =
                repeats
                ? StreamReadOptions.keys(of: request)
                : Self.streams(after: "STREAMS", request, from: position)
            keys?.forEach(body)
            return keys != nil
        }
        if let keyword = search.keyword {
            while position + 1 < request.count {
                if request.matches(position, keyword) {
                    body(position + 1)
                    guard repeats else { break }
                }
                // What follows may be another option, or look like one.
                position += 1
            }
            return true
        }
        guard position < request.count else { return false }
        switch search {
        case .derived: return true
        case .sortStore:
            if let key = Self.sortStore(request, from: position + 1, skipsValue: repeats) {
                body(key)
            }
            return true
        case .counted:
            let count = Self.keyCount(request, position)
            guard count > 0, count <= (request.count - position - 1) / Int(step) else {
                return false
            }
            for key in 0..<count { body(position + 1 + key * Int(step)) }
            return true
        case .migrated:
            var option = position + 3
            while option < request.count, !request.matches(option, "keys") {
                option +=
                    request.matches(option, "auth2") ? 3 : request.matches(option, "auth") ? 2 : 1
            }
            guard option < request.count, request[position].isEmpty else {
                body(position)
                return true
            }
            for key in option + 1..<request.count { body(key) }
            return true
        case .range, .store, .storedist, .streams: break
        }
        let last = last >= 0 ? position + Int(last) : request.count + Int(last)
        while position <= last, position < request.count {
            body(position)
            position += Int(step)
        }
        return true
    }

    /// The keys as Redis's COMMAND GETKEYS finds them, which takes any argument for the option.
    private static func streams(
        after keyword: StaticString, _ request: borrowing Request, from start: Int
    ) -> Range<Int>? {
        for position in start..<max(start, request.count - 1)
        where request.matches(position, keyword) {
            let first = position + 1
            return first..<first + (request.count - first) / 2
        }
        return nil
    }

    /// Whether the number of keys is not written as Redis writes numbers.
    fileprivate func isMisspelt(in request: borrowing Request, _ start: Int) -> Bool {
        let position = start + Int(begin)
        guard search == .counted, position < request.count else { return false }
        return request.integer(at: position) ?? -1 < 0
    }

    /// The number of keys as Redis sees it before the command runs: with C's atoi, which takes the
    /// digits at the front and 32 bits of their value.
    private static func keyCount(_ request: borrowing Request, _ position: Int) -> Int {
        let text = request[position]
        var at = 0
        while at < text.count, text[at] == 0x20 || text[at] &- 0x09 < 5 { at += 1 }
        let isNegative = at < text.count && text[at] == UInt8(ascii: "-")
        if isNegative || at < text.count && text[at] == UInt8(ascii: "+") { at += 1 }
        var value: Int64 = 0
        while at < text.count, text[at] &- 0x30 <= 9 {
            let digit = Int64(text[at] - 0x30)
            let (scaled, overflow) = value.multipliedReportingOverflow(by: 10)
            let (sum, isTooLarge) = scaled.addingReportingOverflow(isNegative ? -digit : digit)
            value = overflow || isTooLarge ? (isNegative ? .min : .max) : sum
            if overflow || isTooLarge { break }
            at += 1
        }
        return Int(Int32(truncatingIfNeeded: value))
    }

    /// The position after the last STORE that is no other option's value.
    ///
    /// - Parameter skipsValue: false as in Redis's COMMAND GETKEYS, which takes the key after STORE
    ///   for an option.
    private static func sortStore(
        _ request: borrowing Request, from start: Int, skipsValue: Bool
    ) -> Int? {
        var store: Int?
        var position = start
        while position < request.count {
            if request.matches(position, "limit") {
                position += 2
            } else if request.matches(position, "get") || request.matches(position, "by") {
                position += 1
            } else if request.matches(position, "store"), position + 1 < request.count {
                store = position + 1
                if skipsValue { position += 1 }
            }
            position += 1
        }
        return store
    }
}

extension CommandSpec {
    /// Calls `body` with the position of every key that `request` may use, and with how it uses that key.
    public func forEachKeyUse(of request: borrowing Request, _ body: (Int, KeyFlags) -> Void) {
        func visit(_ spec: KeySpec?, _ request: borrowing Request) {
            guard let spec else { return }
            let flags = CommandTable.flags(of: spec, in: self, request, from: 0)
            _ = spec.forEachKey(of: request, from: 0, repeats: true) { body($0, flags) }
        }
        visit(keys.first, request)
        visit(keys.second, request)
        visit(keys.third, request)
    }
}
