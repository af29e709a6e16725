internal import Bytes
internal import JSONStore

/// Builds a document with small commands. A large container begins empty and gets its children in order.
struct DocumentPieces {
    /// Each member repeats its path, so an object with a longer one is sent whole.
    private static let pathBytesMax = 4 << 10
    /// JSON.STRAPPEND copies the whole string, so its pieces are larger.
    private static let stringPieceBytes = 1 << 20

    private let key: [UInt8]
    private let bytesMax: Int
    private let send: ([[UInt8]]) -> Bool
    /// The command that is being filled, and its size.
    private var open: (command: [[UInt8]], bytes: Int) = ([], 0)
    private var goesOn = true

    /// Calls `send` with commands of about `bytes` each, until it returns false.
    static func build(
        _ document: JSONDocument, at key: [UInt8], inPiecesOf bytes: Int,
        _ send: ([[UInt8]]) -> Bool
    ) {
        withoutActuallyEscaping(send) { send in
            var pieces = DocumentPieces(key: key, bytesMax: bytes, send: send)
            let path = Array("$".utf8)
            pieces.add(document.root, at: path, to: "JSON.SET", [key, path])
            pieces.flush()
        }
        extendLifetime(document)
    }

    private init(key: [UInt8], bytesMax: Int, send: @escaping ([[UInt8]]) -> Bool) {
        self.key = key
        self.bytesMax = bytesMax
        self.send = send
    }

    /// Adds a value to the open command, which has this name and begins with `head`. `prefix` precedes the value.
    private mutating func add(
        _ node: JSONNode, at path: @autoclosure () -> [UInt8], to name: String, _ head: [[UInt8]],
        prefix: [[UInt8]] = []
    ) {
        if open.command.isEmpty { open.command = [Array(name.utf8)] + head }
        for word in prefix { append(word) }
        if let text = Self.text(of: node, limit: bytesMax)
            ?? (Self.isDivisible(node, at: path()) ? nil : Self.text(of: node, limit: .max))
        {
            append(text)
            if open.bytes >= bytesMax { flush() }
            return
        }
        append(Array((node.kind == .array ? "[]" : node.kind == .object ? "{}" : "\"\"").utf8))
        flush()
        if node.isContainer {
            addChildren(of: node, at: path())
        } else {
            add(node.string, at: path())
        }
    }

    private mutating func addChildren(of node: JSONNode, at path: [UInt8]) {
        for child in node.children where goesOn {
            if node.kind == .array {
                add(
                    child.value, at: path + "[\(child.position)]".utf8, to: "JSON.ARRAPPEND",
                    [key, path])
            } else {
                // JSON.MERGE would be shorter, but drops nulls.
                let member = path + Self.step(to: child.name)
                add(child.value, at: member, to: "JSON.MSET", [], prefix: [key, member])
            }
        }
        flush()
    }

    private mutating func add(_ string: Span<UInt8>, at path: [UInt8]) {
        var start = 0
        while start < string.count, goesOn {
            var end = min(string.count, start + Self.stringPieceBytes)
            // Each piece must be valid UTF-8.
            while end < string.count, UTF8.isContinuation(string[end]) { end += 1 }
            var text = ByteBuffer()
            text.append(jsonString: string.extracting(start..<end))
            goesOn = send([Array("JSON.STRAPPEND".utf8), key, path, text.copyBytes()])
            start = end
        }
    }

    private mutating func append(_ word: [UInt8]) {
        open.command.append(word)
        open.bytes += word.count + 16
    }

    private mutating func flush() {
        let command = exchange(&open, with: ([], 0)).command
        if goesOn, !command.isEmpty { goesOn = send(command) }
    }

    private static func isDivisible(_ node: JSONNode, at path: [UInt8]) -> Bool {
        switch node.kind {
        case .array: true
        case .object: node.children.allSatisfy { path.count + $0.name.count <= pathBytesMax }
        case .string: node.string.count > stringPieceBytes
        default: false
        }
    }

    private static func text(of node: JSONNode, limit: Int) -> [UInt8]? {
        var text = ByteBuffer()
        var printer = JSONPrinter(limit: limit)
        printer.print(node, to: &text)
        return printer.isOverLimit ? nil : text.copyBytes()
    }

    private static func step(to name: Span<UInt8>) -> [UInt8] {
        var step = Array("['".utf8)
        for at in name.indices {
            if name[at] == UInt8(ascii: "'") || name[at] == UInt8(ascii: "\\") {
                step.append(UInt8(ascii: "\\"))
            }
            step.append(name[at])
        }
        return step + "']".utf8
    }
}
