public import Bytes

/// A library of functions, as FUNCTION LOAD leaves it.
public struct ScriptLibrary: Equatable, Sendable {
    public struct Function: Equatable, Sendable {
        public var name: [UInt8]
        public var description: [UInt8]?
        public var flags: ScriptFlags

        public init(name: [UInt8], description: [UInt8]?, flags: ScriptFlags) {
            self.name = name
            self.description = description
            self.flags = flags
        }

        /// The form in which names are compared: they ignore case.
        public static func key(for name: Span<UInt8>) -> [UInt8] {
            name.indices.map { name[$0] &- 0x41 < 26 ? name[$0] | 0x20 : name[$0] }
        }
    }

    public var name: [UInt8]
    /// The whole source, with its first line.
    public var code: [UInt8]
    /// Sorted by name.
    public var functions: [Function]

    public init(name: [UInt8], code: [UInt8], functions: [Function]) {
        self.name = name
        self.code = code
        self.functions = functions.sorted { $0.name.lexicographicallyPrecedes($1.name) }
    }

    // name | code | count | (name | 0 or 1 and description | flags) ...

    public func encode(into bytes: inout ByteBuffer) {
        bytes.append(lengthPrefixed: name.span)
        bytes.append(lengthPrefixed: code.span)
        bytes.append(varint: UInt64(functions.count))
        for function in functions {
            bytes.append(lengthPrefixed: function.name.span)
            bytes.append(function.description == nil ? 0 : 1)
            if let description = function.description {
                bytes.append(lengthPrefixed: description.span)
            }
            bytes.append(function.flags.rawValue)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.readLengthPrefixed().copied
        code = try reader.readLengthPrefixed().copied
        functions = []
        for _ in 0..<(try reader.readCount()) {
            let name = try reader.readLengthPrefixed().copied
            let description =
                try reader.read(UInt8.self) == 0 ? nil : try reader.readLengthPrefixed().copied
            let flags = ScriptFlags(rawValue: try reader.read())
            functions.append(Function(name: name, description: description, flags: flags))
        }
    }
}

/// What a script or a function says about itself: `#!lua flags=no-writes,allow-oom`.
public struct ScriptFlags: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    public static let noWrites = ScriptFlags(rawValue: 1 << 0)
    public static let allowOOM = ScriptFlags(rawValue: 1 << 1)
    public static let allowStale = ScriptFlags(rawValue: 1 << 2)
    public static let noCluster = ScriptFlags(rawValue: 1 << 3)
    public static let allowCrossSlotKeys = ScriptFlags(rawValue: 1 << 4)
    /// A script without a first line of that kind, which gets the rules of older versions of Redis.
    public static let compatible = ScriptFlags(rawValue: 1 << 5)

    /// The names of the flags that can be given, in the order of their bits.
    public static let names: [StaticString] = [
        "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
    ]
}

/// Why a script or a library cannot be used, as an error reply with its code.
public struct ScriptProblem: Error, Equatable, Sendable {
    public let text: String
    public init(text: String) { self.text = text }
}
