public import Bytes
internal import RESP

/// INCR and RPUSH under SKEIN.ONCE. A request without a reply is sent again, by any client to any
/// node. Some requests are repeated after they were answered, while they are in flight, or long
/// after their client session has expired.
///
/// Checks:
/// - All replies to a request equal the first one.
/// - A counter is at least the number of answered requests,
///   and at most those plus the requests of unknown outcome.
/// - An element is in its list at most once, at the position that the reply gave, and not at all
///   if every copy of its request was refused.
public final class OnceWorkload: Workload {
    public let name = "once"
    private var sessions: [OnceClientSession] = []
    private var requests: [OnceRequest] = []
    /// Requests before this one may have been lost with the machines that had them.
    private var firstCounted = 0
    /// Sessions before this one may have been lost, so their ids may be given out again.
    private var firstKept = 0
    private var tokens: [Token] = []
    private var objects: RotatingObjects
    private var lastElement: UInt64 = 0
    private var broken: [Violation] = []
    private var counts = WorkloadVerdict()
    /// The final reads begin at this number; before them, unsettled requests are repeated.
    private var firstRead: Int?
    private var reads: [Int: ParsedReply] = [:]

    private enum Token {
        case opening(window: Int)
        case copy(of: Int)
        case read(object: Int)
    }

    /// The number of sessions in use at a time, and the requests after which a session is replaced.
    private static let activeSessions = 3
    private static let requestsPerSession = 80

    public init(keys: Int) { objects = RotatingObjects(active: keys, usesMax: 100) }

    // Objects with even numbers are counters, the others are lists.
    private func isList(_ object: Int) -> Bool { object % 2 == 1 }
    private func key(_ object: Int) -> String { "once:\(object)" }

    // MARK: Calls

    public func step(session: Int, now: Moment, random: inout SeededGenerator) -> Call {
        let active = sessions.indices.filter { !sessions[$0].isClosed }
        if active.count < Self.activeSessions { return opening(&random) }
        let waiting = requests.indices.dropFirst(firstCounted).filter {
            !requests[$0].isSettled && requests[$0].inProgress == 0
        }
        if !waiting.isEmpty, random.happens(0.7) { return copy(of: random.pick(waiting)) }
        let recent = max(firstCounted, requests.count - 300)..<requests.count
        if !recent.isEmpty, random.happens(0.15) {
            return copy(of: random.integer(recent.lowerBound...recent.upperBound - 1))
        }
        let free = active.filter { sessions[$0].hasCapacity }
        guard !free.isEmpty else {
            return waiting.isEmpty ? opening(&random) : copy(of: random.pick(waiting))
        }
        return request(in: random.pick(free), on: objects.pick(&random))
    }

    private func opening(_ random: inout SeededGenerator) -> Call {
        let window = random.pick([1, 4, 16, 64])
        tokens.append(.opening(window: window))
        let command =
            window == 64
            ? ClientCommand("SKEIN.SESSION", "OPEN")
            : ClientCommand("SKEIN.SESSION", "OPEN", "WINDOW", "\(window)")
        return Call(command, token: tokens.count - 1)
    }

    private func request(in session: Int, on object: Int) -> Call {
        let sequence = sessions[session].next
        sessions[session].next += 1
        sessions[session].outstanding.append(sequence)
        if sequence >= Self.requestsPerSession { sessions[session].isClosed = true }
        var request = OnceRequest(session: session, sequence: sequence, object: object)
        if isList(object) {
            lastElement += 1
            request.element = lastElement
        }
        requests.append(request)
        return copy(of: requests.count - 1)
    }

    private func copy(of number: Int) -> Call {
        requests[number].inProgress += 1
        tokens.append(.copy(of: number))
        let request = requests[number]
        var words = ["SKEIN.ONCE", sessions[request.session].id, "\(request.sequence)"]
        if let element = request.element {
            words += ["RPUSH", key(request.object), "\(element)"]
        } else {
            words += ["INCR", key(request.object)]
        }
        return Call(ClientCommand(words), token: tokens.count - 1)
    }

    // MARK: Outcomes

    public func finish(_ token: Int, _ outcome: Outcome, now: Moment) {
        switch outcome {
        case .reply: counts.replied += 1
        case .rejected: counts.rejected += 1
        case .unknown: counts.unknown += 1
        }
        switch tokens[token] {
        case .opening(let window): opened(outcome, window: window)
        case .copy(let number): finished(number, outcome)
        case .read(let object):
            if case .reply(let reply) = outcome { reads[object] = reply }
        }
    }

    private func opened(_ outcome: Outcome, window: Int) {
        guard case .reply(let reply) = outcome else { return }
        guard case .bulk(let bytes) = reply else {
            broken.append(Violation(name, "an opening was answered by \(reply.summary)"))
            return
        }
        let id = String(decoding: bytes, as: UTF8.self)
        if sessions.dropFirst(firstKept).contains(where: { $0.id == id }) {
            broken.append(Violation(name, "the session \(id) was given twice"))
        }
        sessions.append(OnceClientSession(id: id, window: window))
    }

    private func finished(_ number: Int, _ outcome: Outcome) {
        requests[number].inProgress -= 1
        guard number >= firstCounted else { return }
        switch outcome {
        case .rejected: break
        case .unknown: requests[number].isUncertain = true
        case .reply(.integer(let value)):
            if let first = requests[number].reply, first != value {
                broken.append(
                    Violation(
                        "exactly once",
                        "\(describe(number)) was answered by \(first) and then by \(value)"))
            }
            requests[number].reply = value
            settle(number)
        case .reply(.error(let text)) where text.hasPrefix("ONCEEXPIRED The sequence is behind"):
            guard !requests[number].isSettled else { break }
            broken.append(
                Violation(name, "\(describe(number)) was refused, and the window was kept to"))
        case .reply(.error(let text)) where text.hasPrefix("ONCEEXPIRED "):
            // Neither this copy nor any later one was executed.
            sessions[requests[number].session].isClosed = true
            requests[number].isExpired = true
            settle(number)
        case .reply(let reply):
            requests[number].isUncertain = true
            broken.append(
                Violation(name, "\(describe(number)) was answered by \(reply.summary)"))
        }
    }

    private func settle(_ number: Int) {
        let session = requests[number].session
        sessions[session].outstanding.removeAll { $0 == requests[number].sequence }
    }

    private func describe(_ number: Int) -> String {
        let request = requests[number]
        return "request \(request.sequence) of \(sessions[request.session].id) "
            + "on \(key(request.object))"
    }

    // MARK: The end

    public func beginAnew() {
        objects.beginAnew()
        firstCounted = requests.count
        firstKept = sessions.count
        for at in sessions.indices { sessions[at].isClosed = true }
    }

    public func finalRead(_ number: Int, session: Int, now: Moment) -> Call? {
        if firstRead == nil {
            if let open = requests.indices.dropFirst(firstCounted).first(where: {
                !requests[$0].isSettled && requests[$0].inProgress == 0
            }) {
                return copy(of: open)
            }
            firstRead = number
        }
        let object = objects.firstCounted + number - (firstRead ?? 0)
        guard object < objects.count else { return nil }
        tokens.append(.read(object: object))
        let command =
            isList(object)
            ? ClientCommand("LRANGE", key(object), "0", "-1") : ClientCommand("GET", key(object))
        return Call(command, token: tokens.count - 1)
    }

    public func check() -> WorkloadVerdict {
        var verdict = counts
        verdict.violations = broken
        for object in objects.firstCounted..<objects.count {
            let mine = requests.dropFirst(firstCounted).filter { $0.object == object }
            let replies = mine.compactMap(\.reply)
            if Set(replies).count != replies.count {
                report("\(key(object)): two requests have one answer: \(replies)", &verdict)
            }
            guard let read = reads[object] else { continue }
            if isList(object) {
                checkList(object, mine, read, &verdict)
            } else {
                checkCounter(object, mine, read, &verdict)
            }
        }
        return verdict
    }

    private func report(_ text: String, _ verdict: inout WorkloadVerdict) {
        verdict.violations.append(Violation("exactly once", text))
    }

    private func checkCounter(
        _ object: Int, _ requests: [OnceRequest], _ read: ParsedReply,
        _ verdict: inout WorkloadVerdict
    ) {
        let value = read == .null ? 0 : read.number ?? -1
        let certain = Int64(requests.count { $0.reply != nil })
        let possible = Int64(requests.count { $0.mayBeExecuted })
        guard
            value < certain || value > possible
                || requests.contains(where: { ($0.reply ?? 0) > value })
        else { return }
        report(
            "\(key(object)) is \(value), \(certain) requests were answered, \(possible) may have been executed",
            &verdict)
    }

    private func checkList(
        _ object: Int, _ requests: [OnceRequest], _ read: ParsedReply,
        _ verdict: inout WorkloadVerdict
    ) {
        guard case .array(let items) = read else {
            return report("\(key(object)) was read as \(read.summary)", &verdict)
        }
        let elements = items.compactMap { $0.number.map { UInt64($0) } }
        if Set(elements).count != elements.count {
            report("\(key(object)) holds a doubled element: \(elements)", &verdict)
        }
        for request in requests {
            guard let element = request.element else { continue }
            let place = elements.firstIndex(of: element)
            if let reply = request.reply, place.map({ Int64($0 + 1) }) != reply {
                report(
                    "element \(element) of \(key(object)) is at \(place.map { "\($0 + 1)" } ?? "no place"), the answer was \(reply)",
                    &verdict)
            }
            if place != nil, !request.mayBeExecuted {
                report(
                    "element \(element) of \(key(object)) is there, and every copy was refused",
                    &verdict)
            }
        }
    }
}

/// A client session as its clients see it.
private struct OnceClientSession {
    let id: String
    let window: Int
    var next = 1
    /// Sequence numbers without a reply.
    var outstanding: [Int] = []
    /// Used for no new requests; old ones may still be repeated.
    var isClosed = false

    /// Whether the next sequence number is within the window.
    var hasCapacity: Bool { next - (outstanding.min() ?? next) < window }

    init(id: String, window: Int) {
        self.id = id
        self.window = window
    }
}

private struct OnceRequest {
    let session: Int
    let sequence: Int
    let object: Int
    /// The element to push; nil for an increment.
    var element: UInt64?
    var inProgress = 0
    var reply: Int64?
    /// The outcome of some copy is unknown.
    var isUncertain = false
    /// The session had expired when a copy arrived.
    var isExpired = false

    var isSettled: Bool { reply != nil || isExpired }
    var mayBeExecuted: Bool { reply != nil || isUncertain || inProgress > 0 }

    init(session: Int, sequence: Int, object: Int) {
        self.session = session
        self.sequence = sequence
        self.object = object
    }
}
