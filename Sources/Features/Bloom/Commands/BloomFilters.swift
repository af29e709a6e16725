internal import Bytes
internal import Commands
internal import RESP
internal import Store

/// The commands that create Bloom filters, and add and look up items.
public enum BloomFilters {
    static func reserve(_ context: inout CommandContext, _ request: borrowing Request) {
        guard request.count <= 7 else {
            return CommandTable.writeWrongArity("bf.reserve", to: &context.reply)
        }
        guard let options = BloomOptions.ofReserve(&context, request) else { return }
        switch context.find(request[1], .bloom) {
        case .refused: return
        case .found: context.reply.error("ERR item exists")
        case .missing:
            guard let layout = options.layout else { return context.reply.error(tooLarge) }
            create(layout, at: request[1], "bf.reserve", &context)
        }
    }

    /// Stores a filter without any bit set at a missing key, and replies.
    static func create(
        _ layout: BloomLayout, at key: Span<UInt8>, _ event: StaticString,
        _ context: inout CommandContext
    ) {
        guard context.mayCreate(layout) else { return }
        context.create(BloomValue(layout), at: key)
        context.note(.module, event, key)
        context.reply.ok()
    }

    static func add(_ context: inout CommandContext, _ request: borrowing Request) {
        addItems(&context, request, BloomOptions(), isArray: false)
    }

    static func madd(_ context: inout CommandContext, _ request: borrowing Request) {
        addItems(&context, request, BloomOptions(), isArray: true)
    }

    static func insert(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let options = BloomOptions.ofInsert(&context, request) else { return }
        addItems(&context, request, options, isArray: true)
    }

    /// As in Redis, the first item that does not fit ends the command, with an error in its place.
    private static func addItems(
        _ context: inout CommandContext, _ request: borrowing Request, _ options: BloomOptions,
        isArray: Bool
    ) {
        guard let filter = admit(&context, request, options) else { return }
        let array = isArray ? context.reply.openArray() : nil
        var count = 0
        var hasChanged = false
        for at in options.firstItem..<request.count {
            let result = filter.add(request[at])
            count += 1
            guard result != .full else {
                context.reply.error(filter.layout.options.contains(.nonScaling) ? full : atLimit)
                break
            }
            context.reply.flag(result == .added)
            if result == .added { hasChanged = true }
        }
        if let array { context.reply.closeArray(array, count: count) }
        if hasChanged { context.note(.module, "bf.add", request[1]) }
    }

    /// Charges for all items, and then creates the filter if it is missing. Nil after an error reply.
    private static func admit(
        _ context: inout CommandContext, _ request: borrowing Request, _ options: BloomOptions
    ) -> BloomValue? {
        let items = request.dropFirst(options.firstItem)
        switch context.find(request[1], .bloom) {
        case .refused: return nil
        case .found(let handle):
            let filter = context.keyspace.filter(handle)
            return context.mayAdd(items, to: filter, at: request[1], isNew: false) ? filter : nil
        case .missing:
            guard options.mayCreate else { return context.refuse(notFound) }
            guard let layout = options.layout else { return context.refuse(tooLarge) }
            let filter = BloomValue(layout)
            guard context.mayAdd(items, to: filter, at: request[1], isNew: true) else { return nil }
            return context.create(filter, at: request[1])
        }
    }

    static func exists(_ context: inout CommandContext, _ request: borrowing Request) {
        lookUp(&context, request, isArray: false)
    }

    static func mexists(_ context: inout CommandContext, _ request: borrowing Request) {
        lookUp(&context, request, isArray: true)
    }

    /// As in Redis, a key of another type has no items.
    private static func lookUp(
        _ context: inout CommandContext, _ request: borrowing Request, isArray: Bool
    ) {
        var filter: BloomValue?
        if let handle = context.find(request[1]), context.keyspace.kind(of: handle) == .bloom {
            filter = context.keyspace.filter(handle)
        }
        if let filter, !context.mayLookUp(request.count - 2, in: filter.layout) { return }
        if isArray { context.reply.array(request.count - 2) }
        for at in 2..<request.count { context.reply.flag(filter?.contains(request[at]) == true) }
    }

    static let notFound: StaticString = "ERR not found"
    private static let tooLarge: StaticString =
        "ERR could not create filter: the capacity is too high or the error rate too low"
    private static let full: StaticString = "ERR non scaling filter is full"
    private static let atLimit: StaticString =
        "ERR problem inserting into filter: it cannot grow any further"
}

extension Keyspace {
    /// The value of a key whose kind is `.bloom`.
    func filter(_ handle: KeyHandle) -> BloomValue { BloomValue(place(handle, .bloom)) }
}

extension ReplyWriter {
    fileprivate mutating func flag(_ isSet: Bool) {
        guard version != .two else { return integer(isSet ? 1 : 0) }
        let text: StaticString = isSet ? "#t\r\n" : "#f\r\n"
        bytes.append(text)
    }
}
