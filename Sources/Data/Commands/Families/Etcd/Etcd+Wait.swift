public import RESP

extension Etcd {
    /// The id of `SKEIN.ETCD WAIT` in the command table.
    public static let waitID = subcommand("wait").id
    /// The same for `RENEW`.
    public static let renewID = subcommand("renew").id

    static let waitMilliseconds: ClosedRange<Int64> = 0...3_600_000

    /// For what and how long a WAIT waits; nil if it is malformed.
    public static func condition(ofWait request: Request) -> (revision: Int64, milliseconds: Int64)?
    {
        guard (try? EtcdRequest(request)) != nil,
            let revision = request.integer(at: request.count - 4),
            let milliseconds = request.integer(at: request.count - 1)
        else { return nil }
        return (revision, milliseconds)
    }
}
