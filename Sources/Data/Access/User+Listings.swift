public import Bytes
public import Commands
internal import RESP

/// Key names can be secrets, such as session ids. So unlike in Redis, KEYS, SCAN and CLUSTERSCAN show a user only the keys
/// that it may read. Replicas know nothing of users, so the replies are filtered where the user's permissions are checked.
extension User {
    /// Whether the command lists keys, some of which the user may not read.
    public func mustFilter(_ spec: CommandSpec) -> Bool {
        switch spec.scope {
        case .everyGroup(.keys), .everyGroup(.scan):
            !rules.selectors.contains { $0.permitsAll(beginningWith: [], writes: false) }
        default: false
        }
    }

    /// Appends a command's reply to `output`, without the keys that the user may not read. Errors and the replies to other
    /// commands are copied.
    public func filter(_ reply: Span<UInt8>, of spec: CommandSpec, into output: inout ByteBuffer) {
        guard mustFilter(spec), !reply.isEmpty, reply[0] == UInt8(ascii: "*") else {
            return output.append(reply)
        }
        guard case .everyGroup(.scan) = spec.scope else {
            return filter(names: reply, into: &output)
        }
        var elements = ReplyElements(of: reply)
        output.append("*2\r\n")
        if let cursor = elements.next() { output.append(cursor) }
        if let names = elements.next() { filter(names: names, into: &output) }
    }

    private func filter(names: Span<UInt8>, into output: inout ByteBuffer) {
        var elements = ReplyElements(of: names)
        var kept = ReplyWriter(version: .two)
        var count = 0
        while let name = elements.nextText() {
            guard mayRead(name.span) else { continue }
            kept.bulk(name.span)
            count += 1
        }
        output.append("*\(count)\r\n")
        output.append(kept.bytes.readable)
    }
}
