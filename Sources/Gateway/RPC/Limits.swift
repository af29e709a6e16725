internal import NIOCore

enum Limits {
    /// Of all ports together. A new connection replaces its port's oldest unauthenticated one, or else is closed.
    static let connectionsMax = 10_000
    /// A connection must have shown its protocol by then.
    static let handshakeTimeout = TimeAmount.seconds(10)
    /// The calls on one HTTP/2 connection. Clients hold further ones back.
    static let streamsMax = 8192
    /// The calls on an HTTP/2 connection that has no authenticated call yet. A connection that opens twice as many is
    /// closed, because refusing each stream would cost as much as serving it.
    static let untrustedStreamsMax = 128
    /// Such a connection is also closed after this many frames that belong to no response, such as resets and pings
    /// (CVE-2023-44487). Each call of `Server.expire` forgives a few.
    static let untrustedOverheadMax = 512
    static let overheadPerCall = 8
    /// A setting may change the window of every stream. A connection is closed if its settings times its streams exceed this
    /// between two calls of `Server.expire`.
    static let settingsWorkMax = 16 * streamsMax
    /// Unauthenticated calls. Beyond this limit, a new one cancels the oldest.
    static let untrustedCallsMax = 4096

    static let headBytesMax = 16 << 10
    /// One gRPC request, as in etcd. JSON may have twice as much. Both are checked before parsing.
    static let messageBytesMax = 2 << 20
    static let untrustedMessageBytesMax = 8 << 10
    /// Enough for 128 nested transactions, each of which takes two messages, or three levels of JSON.
    static let depthMax = 400

    /// What a caller may send while its call does not read.
    static let streamWindow = 256 << 10
    /// Never the bottleneck, so that a call that does not read cannot stall the others.
    static let connectionWindow = 1 << 30
    /// The unsent output from which on a stream is not writable.
    static let unsentBytesMax = 2 << 20
    /// The buffers of all calls. Beyond it, a call fails if it needs more than `smallCallBytes`; beyond twice as much, any call.
    static let bufferedBytesMax = 1 << 30
    static let smallCallBytes = 64 << 10
    /// How long a caller may take to read the rest of a call that has ended. Then the stream is reset.
    static let linger = TimeAmount.seconds(120)
    static let untrustedLinger = TimeAmount.seconds(2)
}
