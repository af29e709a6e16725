public import Bytes

/// What a keyspace can hold besides strings and collections: value types, and parts of the state that commands change.
///
/// The keyspace holds those parts so that they share its speculative executions and its memory accounting.
public struct Extensions {
    public var valueTypes: [CompositeType]
    /// In the order of an image, so a new one goes last.
    public var parts: [any StatePart]

    /// Streams are always included.
    public init(valueTypes: [CompositeType] = [], parts: [any StatePart] = []) {
        self.valueTypes = [StreamTrees.self] + valueTypes
        self.parts = parts
    }

    public func valueType(of kind: ValueKind) -> CompositeType? {
        valueTypes.first { $0.kind == kind }
    }

    fileprivate func position(of part: any StatePart.Type) -> Int? {
        parts.firstIndex { type(of: $0) == part }
    }

    fileprivate func position(ofRegistered part: any StatePart.Type) -> Int {
        guard let at = position(of: part) else { invariantFailed("\(part) is not registered") }
        return at
    }

    /// The name for TYPE.
    public func name(of kind: ValueKind) -> StaticString {
        switch kind {
        case .string: "string"
        case .list: "list"
        case .hash: "hash"
        case .set: "set"
        case .sortedSet: "zset"
        default: valueType(of: kind)?.name ?? "none"
        }
    }
}

extension Keyspace {
    /// The registered value types, and the parts as they are now.
    public var extensions: Extensions { core.state.extensions }

    /// Adds the value types, and empty parts of the types, that the keyspace lacks.
    public mutating func register(_ added: Extensions) {
        for type in added.valueTypes {
            invariant(
                ValueKind.composites.contains(type.kind.rawValue),
                "the kind of \(type.name) is not in \(ValueKind.composites)")
            if let known = extensions.valueType(of: type.kind) {
                invariant(
                    known.handle == type.handle, "\(known.name) and \(type.name) have one kind")
            } else {
                core.state.extensions.valueTypes.append(type)
            }
        }
        for part in added.parts where extensions.position(of: type(of: part)) == nil {
            core.state.extensions.parts.append(type(of: part).init())
        }
    }

    /// A registered part. Changes happen in place.
    public subscript<Part: StatePart>(_: Part.Type) -> Part {
        get { extensions.parts[extensions.position(ofRegistered: Part.self)] as! Part }
        _modify {
            var part = self[Part.self]
            // A second reference to its storage would force a copy.
            replace(Part())
            defer { replace(part) }
            yield &part
        }
    }

    /// A registered part without the changes of a speculative execution in progress.
    public func committed<Part: StatePart>(_: Part.Type) -> Part {
        guard isSpeculating else { return self[Part.self] }
        return core.state.speculation.parts[extensions.position(ofRegistered: Part.self)] as! Part
    }

    /// The parts' share of `memoryBytes`.
    public var partsBytes: Int { extensions.parts.reduce(0) { $0 + $1.byteCount } }

    /// The sum of `StatePart.keyCount`.
    public var partsKeyCount: Int { extensions.parts.reduce(0) { $0 + $1.keyCount } }

    /// The earliest `StatePart.deadline`.
    public var partsDeadline: Int64? {
        var earliest: Int64?
        for part in core.state.extensions.parts {
            if let deadline = part.deadline { earliest = min(earliest ?? .max, deadline) }
        }
        return earliest
    }

    /// Only log entries may call this.
    public mutating func notifyParts(_ event: PartEvent) {
        for at in core.state.extensions.parts.indices {
            core.state.extensions.parts[at].handle(event)
        }
    }

    /// Continues the bodies of the parts that are loading, in place, so that their memory is counted and can be spilled.
    /// Returns how many bytes belong to them.
    public mutating func loadBodiesOfParts(_ bytes: Span<UInt8>) throws(DecodeError) -> Int {
        var used = 0
        for at in core.state.extensions.parts.indices
        where used < bytes.count && core.state.extensions.parts[at].isLoading {
            used += try core.state.extensions.parts[at].loadBody(
                bytes.extracting(droppingFirst: used))
        }
        return used
    }

    /// Replaces the registered part of the same type.
    public mutating func replace(_ part: any StatePart) {
        let at = extensions.position(ofRegistered: type(of: part))
        core.state.extensions.parts[at] = part
    }
}
