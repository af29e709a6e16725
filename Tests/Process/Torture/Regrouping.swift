import Bytes
import RESP
import Simulator

/// Asks a member to merge or split groups, and does not wait for that.
///
/// Group 1 is left alone, because `Watch` follows its leader and its terms.
struct Regrouping {
    private let line: Line?

    /// The fewest groups at the start with which there is something to merge.
    static let groupsMin = 3

    init(through member: Member) { line = Line(to: member.address, port: member.port) }

    /// Merges two neighbors, or splits a group if no two are free. Does nothing if the member does not reply.
    func request(_ random: inout SeededGenerator) {
        let free = ask("SKEIN.GROUPS").elements.dropFirst().map(Self.numberIfSettled)
        let pairs = zip(free, free.dropFirst()).map { [$0, $1].compactMap { $0 } }
        if let pair = pairs.filter({ $0.count == 2 }).randomElement(using: &random) {
            ask("SKEIN.MERGE", pair[0], pair[1])
        } else if let group = free.compactMap({ $0 }).randomElement(using: &random) {
            ask("SKEIN.SPLIT", group)
        }
    }

    private static func numberIfSettled(_ group: ParsedReply) -> String? {
        func field(_ name: String) -> ParsedReply? {
            group.elements.drop { $0.bytes != Array(name.utf8) }.dropFirst().first
        }
        guard field("state")?.bytes == Array("settled".utf8) else { return nil }
        return field("number")?.number.map { "\($0)" }
    }

    /// Null if there is no reply within a second.
    @discardableResult
    private func ask(_ words: String...) -> ParsedReply {
        guard let line else { return .null }
        line.send(ClientCommand(words).encoded)
        for _ in 0..<1000 {
            line.flush()
            guard line.receive() else { break }
            if let reply = try? line.next() { return reply }
            TrueTime.pause(0.001)
        }
        return .null
    }
}
