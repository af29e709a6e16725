/// One side of a connection: a node's process or a client.
public enum Endpoint: Equatable, Sendable {
    case node(Int)
    case client(Int)

    var number: Int {
        switch self {
        case .node(let node): node
        case .client(let client): 100 + client
        }
    }
}

/// An end of a connection: 0 dialed, 1 accepted.
typealias ConnectionEnd = Int

/// A TCP connection: two pipes, and the state of each end.
///
/// Each end goes from `waiting` (dialing) to `open` to `closed`. An end closes by itself, or after
/// it has read all data and then an empty chunk (FIN). If the connection breaks, data in flight is
/// lost and each end notices separately, possibly late.
struct Connection {
    enum SideState { case waiting, open, closed }

    let number: Int
    let isPeerLink: Bool
    /// Who dialed and who accepted.
    let sides: [Endpoint]
    /// The process life at each end: events for an earlier life of a node are dropped.
    var lives: [Int]
    var states: [SideState] = [.waiting, .waiting]
    /// `pipes[end]` carries bytes towards `end`.
    var pipes: [Pipe]
    var interposers = [FrameInterposer(), FrameInterposer()]
    /// False while the host has stopped reading (back-pressure); chunks then wait in the kernel.
    var isReading = [true, true]
    var isBroken = false

    init(number: Int, isPeerLink: Bool, from: Endpoint, to: Endpoint, life: Int, windowBytes: Int) {
        self.number = number
        self.isPeerLink = isPeerLink
        sides = [from, to]
        lives = [life, 0]
        pipes = [Pipe(windowBytes: windowBytes), Pipe(windowBytes: windowBytes)]
    }

    var isOver: Bool { states[0] == .closed && states[1] == .closed }
}
