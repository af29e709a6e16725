internal import Bytes
internal import Raft

/// The starting point of an exploration, and what may happen from there: a prepared sequence of
/// events that leads to a critical state, and a budget for everything optional.
struct ModelSituation: Sendable {
    let name: String
    let summary: String
    var nodes = 3
    var readLease = true
    /// How far one `pass` advances time.
    var step = Interval.milliseconds(75)
    /// How much faster than true time each node's clock runs, in parts per million.
    var ratesPPM: [Int64] = [0, 0, 0]
    /// Nodes whose disks complete every write at once.
    var disksAreQuick: Set<Int> = []
    /// Nodes that may restart.
    var restarting: Set<Int> = []
    var pings: [(from: Int, to: Int)] = []
    var changesMembers = false
    /// How many nodes, counted from the first, are voters at the start; nil: all.
    var votersAtFirst: Int?
    var budget = ModelBudget()
    /// How deep to explore: quickly for tests, and by default.
    var depth = (quick: 5, standard: 9)
    /// Brings the model to the state where the exploration begins.
    var prepare: @Sendable (ModelWorld) -> Void = { _ in }

    var members: [NodeID] { (1...nodes).map { NodeID(UInt16($0)) } }
    var voters: [NodeID] { Array(members.prefix(votersAtFirst ?? nodes)) }

    func configuration(of id: NodeID) -> RaftConfiguration {
        var configuration = RaftConfiguration(id: id, members: voters)
        configuration.readLease = readLease
        // One entry per append, so that entries can be lost or reordered separately.
        configuration.appendBytesMax = 1
        return configuration
    }
}

extension ModelSituation {
    static let all: [ModelSituation] =
        [
            election, transfer, lostTransfer, lease, latePromise, unquoted, restartedGranter,
            ledAgain, ledAgainChallenged, reads, unwritten, olderTerm, replaced, removal, settling,
            addition, earlyAddition,
        ] + ofLogsAndVoters

    /// Nobody leads, any node may campaign, disks are slow, and processes restart.
    private static var election: ModelSituation {
        var situation = ModelSituation(
            name: "election", summary: "a first election with slow disks and restarts")
        situation.restarting = [1, 2]
        situation.budget = ModelBudget(passes: 1, restarts: 1, duplicates: 1)
        situation.depth = (6, 11)
        situation.prepare = { world in world.wait(.milliseconds(460)) }
        return situation
    }

    /// A leader with a lease transfers its leadership.
    private static var transfer: ModelSituation {
        var situation = ModelSituation(
            name: "transfer",
            summary: "a leader with a lease transfers its leadership while writes come in")
        situation.disksAreQuick = [1, 2, 3]
        situation.budget = ModelBudget(passes: 1, pings: 1, proposals: 1, transfers: 1)
        situation.pings = [(1, 2)]
        situation.depth = (6, 11)
        situation.prepare = { world in world.lead(1) }
        return situation
    }

    /// A leader transfers its leadership, but the chosen successor never hears of it.
    private static var lostTransfer: ModelSituation {
        var situation = ModelSituation(
            name: "lost-transfer", summary: "a leader waits for a successor that never campaigns")
        situation.disksAreQuick = [1, 2, 3]
        situation.step = .milliseconds(150)
        situation.budget = ModelBudget(passes: 2, pings: 2, proposals: 1, transfers: 1)
        situation.pings = [(1, 2), (1, 3)]
        situation.depth = (5, 8)
        situation.prepare = { world in
            world.lead(1)
            world.perform(.transfer(1))
            world.drop()
            world.wait(.milliseconds(150))
            world.exchange(1, 2)
            world.exchange(1, 3)
        }
        return situation
    }

    /// Node 3 has not heard from the leader for long, but node 2 has. Node 2 is bound for as long
    /// as it promised by its fast clock, to a leader whose clock is slow.
    private static var lease: ModelSituation {
        var situation = ModelSituation(
            name: "lease", summary: "a lease near its end, clocks as different as they may be")
        situation.disksAreQuick = [1, 2, 3]
        situation.ratesPPM = [-38_000, 40_000, 0]
        situation.budget = ModelBudget(passes: 4, pings: 1, proposals: 0)
        situation.pings = [(1, 2)]
        situation.depth = (7, 13)
        situation.prepare = { world in
            world.leadUnheard(1, by: 3)
            world.exchange(1, 2)
        }
        return situation
    }

    /// Like `lease`, but a promise is in flight for long: it counts from when it was requested.
    private static var latePromise: ModelSituation {
        var situation = lease.named("late-promise", "a promise comes when it has almost run out")
        situation.ratesPPM = [-38_000, 40_000, 0]
        situation.budget = ModelBudget(passes: 2, pings: 1)
        situation.pings = [(1, 2)]
        situation.depth = (6, 9)
        situation.prepare = { world in
            world.leadUnheard(1, by: 3)
            world.perform(.ping(1, 2))
            world.wait(.milliseconds(225))
        }
        return situation
    }

    /// Node 2 answers node 1's pings with a promise,
    /// but does not know that node 1 leads this group.
    private static var unquoted: ModelSituation {
        var situation = ModelSituation(
            name: "unquoted", summary: "a node promises and does not follow")
        situation.disksAreQuick = [1, 2, 3]
        situation.budget = ModelBudget(passes: 1, proposals: 1)
        situation.depth = (6, 9)
        situation.prepare = { world in
            world.wait(.milliseconds(460))
            world.elect(1, by: [3])
            world.drop()
            world.wait(.milliseconds(460))
            world.perform(.ping(1, 2))
        }
        return situation
    }

    /// Like `lease`, but the node that is bound by a promise restarts.
    private static var restartedGranter: ModelSituation {
        var situation = lease.named(
            "restarted-granter", "a node restarts while it is bound by a promise")
        situation.ratesPPM = [0, 0, 0]
        situation.restarting = [2]
        situation.budget = ModelBudget(passes: 2, restarts: 1)
        situation.depth = (7, 12)
        return situation
    }

    /// Node 1 restarts and leads again. Node 2 still knows its previous process. The first append
    /// and the first ping of the new process arrive in any order, while node 2's disk is slow. Node
    /// 3's promise to node 1 has expired.
    private static var ledAgain: ModelSituation {
        var situation = ModelSituation(
            name: "led-again", summary: "a node leads again after a restart, and meets its past")
        situation.disksAreQuick = [1, 3]
        situation.budget = ModelBudget(passes: 1, pings: 1)
        situation.pings = [(1, 2)]
        situation.depth = (7, 9)
        situation.prepare = { world in
            world.lead(1)
            world.drop()
            world.perform(.restart(1, keeping: true))
            world.wait(.milliseconds(920))
            world.elect(1, by: [3])
            world.exchange(1, 3)
            world.wait(.milliseconds(420))
        }
        return situation
    }

    /// Like `led-again`, but node 3 is a candidate already, and its request for node 2's vote is in flight.
    private static var ledAgainChallenged: ModelSituation {
        var situation = ledAgain.named(
            "challenged", "a restarted leader's first append and ping race with a candidate")
        situation.budget = ModelBudget(pings: 1)
        situation.pings = [(1, 2)]
        situation.depth = (4, 4)
        situation.prepare = { world in
            ledAgain.prepare(world)
            world.stand(3)
            world.deliverAll(from: 3, to: 1)
            world.deliverAll(from: 1, to: 3)
            invariant(world.node(3).core.role == .candidate, "challenged: n3 does not campaign")
        }
        return situation
    }

    /// No leases. Node 1 started a read round, and before it was answered node 3 was elected and
    /// wrote. The replies, and the next read at node 1, come after that.
    private static var reads: ModelSituation {
        var situation = ModelSituation(
            name: "reads", summary: "a deposed leader is read, with answers of an earlier round")
        situation.readLease = false
        situation.disksAreQuick = [1, 2, 3]
        situation.budget = ModelBudget(duplicates: 1, proposals: 1, reads: 2)
        situation.depth = (4, 8)
        situation.prepare = { world in
            world.lead(1)
            world.perform(.read(1))
            world.deliverAll(from: 1, to: 2)
            world.perform(.propose(1))
            world.deliverAll(from: 1, to: 3)
            world.wait(.milliseconds(460))
            world.elect(3, by: [2])
        }
        return situation
    }

    /// Two entries are in flight, disks are slow, and nodes may restart.
    private static var unwritten: ModelSituation {
        var situation = ModelSituation(
            name: "unwritten", summary: "entries that not every disk has, and restarts")
        situation.restarting = [1, 2]
        situation.budget = ModelBudget(restarts: 2, duplicates: 1, proposals: 2)
        situation.depth = (5, 9)
        situation.prepare = { world in
            world.lead(1)
            world.perform(.propose(1))
        }
        return situation
    }

    /// Figure 8 of the paper: node 1 leads again and has an entry of its first term that only it
    /// has, while node 2 has an entry of a later term.
    private static var olderTerm: ModelSituation {
        var situation = ModelSituation(
            name: "older-term", summary: "a leader has an entry of an older term to replicate")
        situation.disksAreQuick = [1, 2]
        situation.restarting = [3]
        situation.budget = ModelBudget(passes: 1, restarts: 1)
        situation.step = .milliseconds(460)
        situation.depth = (5, 10)
        situation.prepare = { world in
            world.lead(1)
            world.perform(.propose(1))
            world.drop()
            world.wait(.milliseconds(460))
            world.elect(2, by: [3], tellsOthers: false)
            world.drop()
            world.wait(.milliseconds(460))
            world.perform(.restart(1, keeping: true))
            world.wait(.milliseconds(920))
            world.elect(1, by: [3], tellsOthers: false)
        }
        return situation
    }

    /// Node 3's disk is still writing entries from node 1 that the new leader, node 2, replaces.
    private static var replaced: ModelSituation {
        var situation = ModelSituation(
            name: "replaced", summary: "entries are replaced while the disk still writes them")
        situation.disksAreQuick = [2]
        situation.restarting = [3]
        situation.budget = ModelBudget(restarts: 1, duplicates: 1, proposals: 1)
        situation.depth = (5, 10)
        situation.prepare = { world in
            world.lead(1)
            world.perform(.propose(1))
            world.perform(.propose(1))
            world.deliverAll(from: 1, to: 3)
            world.drop()
            // Its own disk was as slow, so it restarts without them.
            world.perform(.restart(1, keeping: false))
            world.wait(.milliseconds(920))
            world.elect(2, by: [1], tellsOthers: false)
        }
        return situation
    }

    /// A membership change: any node may be removed, even the leader.
    private static var removal: ModelSituation {
        var situation = ModelSituation(
            name: "removal", summary: "a node is removed, right after an election or later")
        situation.changesMembers = true
        situation.disksAreQuick = [1, 2, 3]
        situation.budget = ModelBudget(passes: 1, proposals: 1, removals: 1)
        situation.depth = (6, 10)
        situation.prepare = { world in
            world.lead(1, commits: false)
            world.exchange(1, 2)
            world.exchange(2, 1)
            world.exchange(1, 3)
            world.exchange(3, 1)
        }
        return situation
    }

    /// A node is being removed: both voter sets have agreed,
    /// and the entry that ends the change is in flight.
    private static var settling: ModelSituation {
        var situation = ModelSituation(
            name: "settling",
            summary: "a change of members ends, and who is none any more hears of it")
        situation.changesMembers = true
        situation.disksAreQuick = [1, 2, 3]
        situation.budget = ModelBudget(passes: 1, proposals: 1)
        situation.depth = (6, 10)
        situation.prepare = { world in
            world.lead(1)
            world.perform(.remove(3, by: 1))
            world.deliverAll(from: 1, to: 2)
            world.deliverAll(from: 2, to: 1)
        }
        return situation
    }

    /// Node 4 joins. It has every entry except the one that
    /// makes it a learner, which no other node has yet.
    private static var addition: ModelSituation {
        var situation = ModelSituation(
            name: "addition", summary: "a node that learns is to become a voter")
        situation.nodes = 4
        situation.votersAtFirst = 3
        situation.ratesPPM = [0, 0, 0, 0]
        situation.changesMembers = true
        situation.disksAreQuick = [1, 2, 3, 4]
        situation.budget = ModelBudget(passes: 1, proposals: 1, transfers: 1)
        situation.depth = (6, 9)
        situation.prepare = { world in
            world.lead(1)
            world.exchange(1, 4)
            // A leader neither promotes a node that it has
            // not heard from, nor transfers leadership to it.
            world.exchange(4, 1)
            world.perform(.add(4, by: 1))
            let last = world.node(1).core.lastIndex
            for _ in 0..<8 where world.node(4).core.lastIndex + 1 < last {
                world.deliverAll(from: 1, to: 4)
                world.deliverAll(from: 4, to: 1)
            }
        }
        return situation
    }

    /// A leader that has committed nothing yet is asked to add node 4. A removal would not test
    /// that rule: it is refused anyway until followers have acknowledged entries.
    private static var earlyAddition: ModelSituation {
        var situation = addition.named(
            "early-addition", "a node is added, right after an election or later")
        situation.nodes = 4
        situation.votersAtFirst = 3
        situation.ratesPPM = [0, 0, 0, 0]
        situation.changesMembers = true
        situation.budget = ModelBudget(additions: 1)
        situation.depth = (4, 6)
        situation.prepare = { world in
            world.lead(1, commits: false)
            invariant(!world.node(1).core.committedInTerm, "early-addition: n1 has committed")
        }
        return situation
    }

    private func named(_ name: String, _ summary: String) -> ModelSituation {
        var other = ModelSituation(name: name, summary: summary)
        other.step = step
        other.disksAreQuick = disksAreQuick
        other.prepare = prepare
        return other
    }
}
