/// Whether a logged command or transaction may make reads whose results can differ between replicas, for example because
/// those have different versions of a library. Neither the reply nor the cost of such a read may become replicated state.
///
/// Refusing such reads in logged commands would not work: any read is logged if it meets a lock or lies between pipelined writes.
public enum NondeterministicReads: Sendable {
    /// The reply is stored, or decides whether a cross-group transaction commits.
    case refused
    case allowed
    /// Such a read has begun. All replicas agree on that, but not on its reply.
    case used
}
