public import Bytes
internal import DequeModule
internal import RESP

/// How clients behave in a run.
public struct ClientOptions: Equatable, Sendable {
    /// The most commands in one pipeline.
    public var pipelineMax = 1
    /// Pause between a pipeline's last reply and the next pipeline.
    public var think: ClosedRange<Interval> = .milliseconds(0) ... .milliseconds(20)
    /// How long a client waits for replies before it closes the connection.
    public var timeout = Interval.seconds(15)
    /// Chance per pipeline that a client closes the connection before all replies have arrived.
    public var hangUpChance = 0.0
    /// Chance per pipeline that the client then moves to another node.
    public var moveChance = 0.02

    public init() {}
}

/// One client: it connects to a node, sends pipelines,
/// reads replies and reports them to its workloads.
///
/// States: `idle` -> `connecting` -> `ready` (nothing in flight) <-> `waiting` (a pipeline in
/// flight). When the connection is lost, the outcome of every call in flight is unknown and the
/// client is `idle` again.
struct SimulatedClient {
    enum State: Equatable { case idle, connecting, ready, waiting, retired }

    struct InFlight {
        var workload: Int
        var token: Int
        var sent: Moment
        var summary: String
    }

    let number: Int
    var state = State.idle
    var connection = 0
    var node = 0
    /// Increases with every connection: program order holds only within one.
    var session = 0
    var inFlight: Deque<InFlight> = []
    var parser = ReplyParser()
    /// Increases with every pipeline, so that stale timers are recognised.
    var generation = 0
    /// The number of the next final read, if this client makes them.
    var finalRead = 0
    var random: SeededGenerator
    /// It subscribes instead of making calls; see `Simulation+Listeners`.
    var listens = false
    /// Its subscription, by number.
    var subscription: Int?
    /// Set if it caches instead of making calls; see `Simulation+Caches`.
    var cache: ClientCache?
    /// A scenario controls this client call by call.
    var isManual = false
    /// The replies to a manual client, and whether it has lost its connection.
    var collected: [ParsedReply] = []
    var isLost = false

    init(number: Int, random: SeededGenerator) {
        self.number = number
        self.random = random
    }

    /// The session's number in histories: unique over all clients.
    var sessionNumber: Int { number * 1_000_000 + session }
}
