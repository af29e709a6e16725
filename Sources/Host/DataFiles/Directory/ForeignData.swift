/// The files of a Redis in a node's data directory. A node does not load them, and somebody who has pointed it at Redis's
/// directory must not take it for a Redis that has lost its data.
public enum ForeignData {
    /// What to do about each of them, for the log.
    public static func advice(for directory: String) -> [String] {
        let names = ((try? DataDirectory.names(in: directory)) ?? []).sorted()
        return names.compactMap { name in
            let file = "file=\(directory)/\(name)"
            if name.hasSuffix(".rdb") {
                return
                    "\(file) remedy=\"it is not loaded: once this node runs, use 'skein import \(directory)/\(name)', then remove it\""
            }
            guard name.hasSuffix(".aof") || name == "appendonlydir" else { return nil }
            return
                "\(file) remedy=\"it is not loaded: start a redis-server on it, use 'skein import redis://HOST:PORT', then remove it\""
        }
    }
}
