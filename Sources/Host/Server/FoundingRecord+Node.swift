internal import DataFiles
internal import Logging
internal import Settings

/// What a node does with its founding record.
extension FoundingRecord {
    /// Keeps a node whose directory belongs to no cluster from founding a second one. Throws if it has no peer to wait for.
    func restrain(_ configuration: inout Configuration, _ log: Logger) throws(NodeStartError) {
        guard let path = existingPath, !configuration.join else { return }
        let fact = "the directory holds no data, but this node has been a member of a cluster"
        let remedy =
            "Check the path of dir, mount its volume, or restore a backup. To start afresh with an empty cluster, delete \(path)"
        guard !configuration.foundsAlone else {
            throw NodeStartError("\(fact). \(remedy)", in: configuration.dir)
        }
        configuration.wasMember = true
        log.warning(
            """
            founding-refused reason="\(fact)" remedy="If the other nodes have their data, they add this one again. \
            Otherwise: \(remedy), do the same on the other nodes, and restart them"
            """)
    }

    /// Writes the record of a member. A failure is only logged: stopping would cost a replica, and prevent nothing.
    func save(_ log: Logger) {
        do throws(FileError) {
            if let path = try write() { log.notice("founding-recorded file=\(path)") }
        } catch {
            log.warning(
                """
                founding-not-recorded reason="\(error)" effect="if all nodes lose their data directories, they found an \
                empty cluster" remedy="set \(Self.variable) to a writable path on another volume than dir"
                """)
        }
    }
}
