internal import Bytes
internal import Glibc
internal import UV

/// One attempt to reach a peer: looks up its name and connects from the node's own address, within
/// a time limit. Loop thread only.
///
/// Each attempt looks the name up again, so that a peer that moved is found. A name may have
/// several addresses, some of them outdated or of a family that the peer does not listen on: they
/// are tried in turn, each for its share of the time.
///
/// The time limit does not apply to the lookup. It occupies a thread of libuv's pool until the
/// system's resolver gives up, and a second lookup would be no faster: with a silent name server
/// they would pile up and block the lookups of other peers' names.
final class PeerDial {
    private let loop: Loop
    private let bind: BindAddresses
    private let target: String
    private let limit: Interval
    private var lookup: NameLookup?
    private var stream: TCPStream?
    private var timer: Timer?
    private var onResult: ((Result<TCPStream, UVError>) -> Void)?
    /// Addresses not tried yet, and the time for each.
    private var addresses: ArraySlice<Address> = []
    private var share: Interval
    /// Why the last address or the lookup failed.
    private var failure: UVError?

    /// `onResult` is called exactly once, in a later turn, unless `cancel` is called.
    /// - Parameter limit: time to connect, for all addresses together.
    convenience init(
        _ loop: Loop, host: String, port: UInt16, from bind: BindAddresses, within limit: Interval,
        onResult: @escaping (Result<TCPStream, UVError>) -> Void
    ) {
        let numeric = try? Address(host: host, port: port)
        self.init(
            loop, to: numeric.map { [$0] } ?? [], target: "\(host):\(port)", from: bind,
            within: limit, onResult: onResult)
        guard numeric == nil else { return }
        timer?.stop()
        do throws(UVError) {
            lookup = try NameLookup(loop, host: host, port: port) { [unowned self] reply in
                lookedUp(reply)
            }
        } catch {
            failure = error
            timer?.start(after: .milliseconds(0))
        }
    }

    /// Tries the given addresses in turn.
    init(
        _ loop: Loop, to addresses: [Address], target: String, from bind: BindAddresses,
        within limit: Interval, onResult: @escaping (Result<TCPStream, UVError>) -> Void
    ) {
        self.loop = loop
        self.bind = bind
        self.target = target
        self.limit = limit
        self.onResult = onResult
        share = limit
        timer = Timer(loop) { [unowned self] in tryNext() }
        begin(addresses)
    }

    deinit { invariant(timer == nil, "an attempt to connect was dropped while in progress") }

    /// Ends the attempt without calling `onResult`.
    func cancel() {
        onResult = nil
        release()
        stream.take()?.close()
    }

    private func lookedUp(_ reply: Result<[Address], UVError>) {
        lookup = nil
        switch reply {
        case .success(let found): begin(found)
        case .failure(let error):
            failure = error
            begin([])
        }
    }

    private func begin(_ found: [Address]) {
        addresses = found[...]
        share = Interval(nanoseconds: limit.nanoseconds / Int64(max(1, found.count)))
        // Through the timer, so that `onResult` is never called from an initializer.
        timer?.start(after: .milliseconds(0))
    }

    /// Tries the next address, or reports the failure if none is left.
    private func tryNext() {
        if let stream {
            failure = UVError(code: -ETIMEDOUT, operation: "connect to \(target)")
            stream.close()
            self.stream = nil
        }
        while let address = addresses.popFirst() {
            do throws(UVError) {
                try connect(address)
                timer?.start(after: share)
                return
            } catch {
                failure = error
            }
        }
        let nothing = UVError(
            code: -EDESTADDRREQ, operation: "look up \(target): no address")
        finish(.failure(failure ?? nothing))
    }

    private func connect(_ address: Address) throws(UVError) {
        stream = try TCPStream.connect(loop, to: address, from: bind.source(for: address)) {
            [unowned self] stream, error in
            guard let error else { return finish(.success(stream)) }
            self.stream = nil
            failure = error
            tryNext()
        }
    }

    private func finish(_ result: Result<TCPStream, UVError>) {
        release()
        stream = nil
        onResult.take()?(result)
    }

    private func release() {
        lookup.take()?.cancel()
        timer.take()?.close()
    }
}
