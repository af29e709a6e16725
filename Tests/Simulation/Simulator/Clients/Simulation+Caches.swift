internal import Bytes
internal import DequeModule
internal import RESP

/// What a client with CLIENT TRACKING has cached over its current connection.
struct ClientCache {
    enum Request { case read(String), ping(sent: Moment), other }

    var values: [String: Int64] = [:]
    var inFlight: Deque<Request> = []
    var isTracking = false
    /// When the last answered PING was sent.
    var pingedAt = Moment.zero
    /// Messages that named keys, and messages that emptied the cache.
    var invalidations = 0
    var flushes = 0
}

/// Clients that cache the counters of `CacheWorkload`.
///
/// Every pipeline ends with PING, and the next one is sent after its reply. So a reply proves that the node has finished a
/// turn after the previous PING was sent, and that the invalidations of that turn have arrived. No value may then be staler
/// than `tracking-max-staleness` was at that time, whatever has happened to the cluster.
extension Simulation {
    static let cachesMax = 3

    private var cached: CacheWorkload? {
        workloads.lazy.compactMap { $0 as? CacheWorkload }.first
    }

    func useCache(client number: Int) {
        guard let cached else { invariantFailed("a cache without its workload") }
        let keys = (0..<3).map { _ in cached.recentKey(&clients[number].random) }
        fetch(
            keys.filter { clients[number].cache?.values[$0] == nil }, client: number,
            options: number % 3 == 0 ? ["BCAST", "PREFIX", CacheWorkload.prefix] : [])
    }

    /// Sends `commands` and reads `keys` into the cache, in one pipeline.
    ///
    /// - Parameter options: of CLIENT TRACKING ON, if the connection is new.
    func fetch(
        _ keys: [String], after commands: [ClientCommand] = [], client number: Int,
        options: [String] = []
    ) {
        var cache = clients[number].cache ?? ClientCache()
        var commands = commands
        if !exchange(&cache.isTracking, with: true) {
            commands.insert(
                contentsOf: [
                    ClientCommand("HELLO", "3"),
                    ClientCommand(["CLIENT", "TRACKING", "ON"] + options),
                ], at: 0)
        }
        cache.inFlight += commands.map { _ in .other } + keys.map { .read($0) } + [.ping(sent: now)]
        commands += keys.map { ClientCommand("GET", $0) } + [ClientCommand("PING")]
        clients[number].cache = cache
        for command in commands {
            trace.record(
                .client, at: now, who: number,
                text: "to n\(clients[number].node): \(command.summary)")
        }
        network.send(
            commands.flatMap(\.encoded), over: clients[number].connection, towards: 1, now: now)
    }

    func cacheReceived(_ bytes: [UInt8], client number: Int) {
        trace.mix(bytes: bytes.span)
        clients[number].parser.append(bytes)
        do {
            while clients[number].state == .ready, let reply = try clients[number].parser.next() {
                trace.record(.reply, at: now, who: number, text: reply.summary)
                cache(reply, client: number)
            }
        } catch {
            fail("protocol", "client \(number): \(error)")
        }
    }

    private func cache(_ reply: ParsedReply, client number: Int) {
        if reply.elements.first == .bulk(Array("invalidate".utf8)) {
            guard let keys = reply.elements.last, keys != .null else {
                clients[number].cache?.values = [:]
                clients[number].cache?.flushes += 1
                return
            }
            for key in keys.elements.compactMap(\.bytes) {
                clients[number].cache?.values[String(decoding: key, as: UTF8.self)] = nil
            }
            clients[number].cache?.invalidations += 1
            counts.add(.invalidated)
            return
        }
        switch clients[number].cache?.inFlight.popFirst() {
        case nil:
            fail("protocol", "client \(number) got \(reply.summary) and had asked for nothing")
        // Without tracking it must not cache.
        case .other: if reply.isError { hangUp(client: number) }
        case .read(let key):
            clients[number].cache?.values[key] = reply == .null ? 0 : reply.number
        case .ping(let sent):
            checkCache(of: number)
            clients[number].cache?.pingedAt = sent
            let pause = clients[number].random.interval(.milliseconds(1) ... .milliseconds(60))
            wake(client: number, after: pause)
        }
    }

    private func checkCache(of number: Int) {
        guard let cached, let cache = clients[number].cache else { return }
        // A node's clock may be slow by 4 %.
        let horizon = cache.pingedAt + .microseconds(-1050 * options.trackingStaleness.milliseconds)
        for (key, value) in cache.values.sorted(by: { $0.key < $1.key }) {
            let least = cached.value(of: key, before: horizon)
            guard value < least else { continue }
            return fail(
                cached.name,
                "client \(number) still caches \(value) for \(key), which was \(least) before \(horizon)"
            )
        }
    }
}
