/// Carries the calls of an `ObjectStore` over a socket, one at a time.
///
/// A message is the line `WORD LENGTH LENGTH`, padded with spaces to 32 bytes, and then a text and a body of those lengths.
///
///     request   text     body        reply
///     get       name                 yes and the object, or no
///     put       name     object      yes
///     create    name     object      yes or no
///     delete    name                 yes
///     list      prefix   after       yes and a line "NAME SIZE MILLISECONDS" for each object
///
/// Any request may also get the reply `error`, with a text.
public struct StoreChannel: Sendable {
    struct Message {
        enum Word: String { case get, put, create, delete, list, yes, no, error }

        var word: Word
        var text = ""
        var body: [UInt8] = []
    }

    private static let headerBytes = 32
    private let socket: Descriptor

    public init(socket: Int32) {
        self.socket = Descriptor(number: socket, name: "skein-s3", isSocket: true)
    }

    /// Executes requests until the other side closes the socket.
    public func serve(_ store: some ObjectStore) {
        while let request = try? receive() {
            let reply: Message
            do { reply = try execute(request, on: store) } catch {
                reply = Message(word: .error, text: error.description)
            }
            do { try send(reply) } catch { return }
        }
    }

    private func execute(_ request: Message, on store: some ObjectStore) throws(ObjectStoreError)
        -> Message
    {
        switch request.word {
        case .get:
            guard let bytes = try store.get(request.text) else { return Message(word: .no) }
            return Message(word: .yes, body: bytes)
        case .put:
            try store.put(request.text, request.body)
            return Message(word: .yes)
        case .create:
            return Message(word: try store.create(request.text, request.body) ? .yes : .no)
        case .delete:
            try store.delete(request.text)
            return Message(word: .yes)
        case .list:
            let after = request.body.isEmpty ? nil : String(decoding: request.body, as: UTF8.self)
            let objects = try store.list(request.text, after: after)
            return Message(word: .yes, body: objects.flatMap { $0.line.utf8 })
        case .yes, .no, .error:
            throw ObjectStoreError("\(request.word) is not a request")
        }
    }

    func send(_ message: Message) throws(ObjectStoreError) {
        var head = Array(
            "\(message.word.rawValue) \(message.text.utf8.count) \(message.body.count)".utf8)
        head += repeatElement(UInt8(ascii: " "), count: Self.headerBytes - head.count)
        head += message.text.utf8
        try socket.write(head)
        try socket.write(message.body)
    }

    func receive() throws(ObjectStoreError) -> Message {
        let header = try socket.read(count: Self.headerBytes)
        let fields = String(decoding: header, as: UTF8.self).split(separator: " ")
        let lengths = fields.compactMap { Int($0) }.filter { 0...ObjectStores.objectBytesMax ~= $0 }
        guard lengths.count == 2, let word = Message.Word(rawValue: String(fields[0])) else {
            throw ObjectStoreError("skein-s3 sent an invalid message")
        }
        let text = String(decoding: try socket.read(count: lengths[0]), as: UTF8.self)
        return Message(word: word, text: text, body: try socket.read(count: lengths[1]))
    }
}

extension ObjectInfo {
    var line: String { "\(name) \(size) \(modifiedMilliseconds)\n" }

    init(line: ArraySlice<UInt8>) throws(ObjectStoreError) {
        let fields = line.split(separator: UInt8(ascii: " ")).map {
            String(decoding: $0, as: UTF8.self)
        }
        guard fields.count == 3, let size = Int(fields[1]), let time = Int64(fields[2]) else {
            throw ObjectStoreError("skein-s3 sent an invalid listing")
        }
        self.init(name: fields[0], size: size, modifiedMilliseconds: time)
    }
}
