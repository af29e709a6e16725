internal import Bytes
internal import Commands

/// What the code of a library says about itself: `#!lua name=...` and its calls of
/// redis.register_function.
extension ScriptLibrary {
    /// The code behind the first line. It begins with that line's end, so that line numbers stay right.
    @_lifetime(copy library)
    static func body(of library: Span<UInt8>) -> Span<UInt8> {
        library.extracting(droppingFirst: ScriptFlags.firstLineEnd(library))
    }

    /// Checks the first line, with the errors of redis-server 7.0.
    static func name(inFirstLineOf library: Span<UInt8>) throws(ScriptProblem) -> [UInt8] {
        guard library.count >= 2, library[0] == UInt8(ascii: "#"), library[1] == UInt8(ascii: "!")
        else { throw ScriptProblem(text: "ERR Missing library metadata") }
        let end = ScriptFlags.firstLineEnd(library)
        guard end < library.count, let words = ScriptFlags.splitWords(library.extracting(0..<end)),
            let engine = words.first
        else { throw ScriptProblem(text: "ERR Invalid library metadata") }
        var name: String?
        for option in words.dropFirst() {
            guard option.lowercased().hasPrefix("name=") else {
                throw ScriptProblem(text: "ERR Invalid metadata value given: \(option)")
            }
            guard name == nil else {
                throw ScriptProblem(
                    text: "ERR Invalid metadata value, name argument was given multiple times")
            }
            name = String(option.dropFirst(5))
        }
        guard let name else { throw ScriptProblem(text: "ERR Library name was not given") }
        guard !name.isEmpty, name.utf8.allSatisfy(isNameByte) else {
            throw ScriptProblem(
                text:
                    "ERR Library names can only contain letters, numbers, or underscores(_) and must "
                    + "be at least one character long")
        }
        guard engine.lowercased() == "#!lua" else {
            throw ScriptProblem(text: "ERR Engine '\(engine.dropFirst(2))' not found")
        }
        return Array(name.utf8)
    }

    private static func isNameByte(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "_") || (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10
    }
}

extension ScriptLibrary.Function {
    /// Reads the output of `SKEIN_LOAD_LIBRARY`.
    static func list(in output: Span<UInt8>) -> [(function: Self, handle: Interpreter.Handle)] {
        var list: [(function: Self, handle: Interpreter.Handle)] = []
        var reader = ByteReader(output)
        do throws(DecodeError) {
            while reader.remaining > 0 {
                let name = try reader.readBytes(Int(try reader.read(UInt64.self))).copied
                let text = try reader.readBytes(Int(try reader.read(UInt64.self))).copied
                let handle = Interpreter.Handle(try reader.read(UInt32.self))
                let flags = ScriptFlags(rawValue: UInt8(try reader.read(UInt32.self)))
                let isDescribed = try reader.read(UInt32.self) != 0
                list.append(
                    (Self(name: name, description: isDescribed ? text : nil, flags: flags), handle))
            }
        } catch {
            invariantFailed("an interpreter described a library wrongly: \(error)")
        }
        return list
    }
}
