public import Raft

/// What a node keeps of a group that it has left: see `Groups.removeReplica`.
public struct Departure: Equatable {
    /// The highest term that its replica has seen, and its vote in that term.
    public var term: Term
    public var vote: NodeID?
    /// A committed entry as of which the node was not a member, and its term.
    public var index: LogIndex
    public var indexTerm: Term

    public init(term: Term, vote: NodeID? = nil, index: LogIndex, indexTerm: Term) {
        self.term = term
        self.vote = vote
        self.index = index
        self.indexTerm = indexTerm
    }
}
