internal import DataFiles
internal import Glibc
internal import Settings

/// Raises the process's limit of open files to what `maxclients` needs.
public enum DescriptorLimit {
    enum Outcome: Equatable {
        case sufficient
        case raised(to: Int)
        /// The system allows only this many files, and therefore only this many clients.
        case insufficient(files: Int, clients: Int)
    }

    /// Frees space for `clients` clients and the process's own files. Raises the soft limit to the
    /// hard one, so that CONFIG SET maxclients has space too, and the hard limit if necessary and
    /// permitted.
    static func ensureCapacity(
        forClients clients: Int, ioThreads: Int = 1, engine: StorageEngine = .memory
    ) -> Outcome {
        let before = current
        let wanted = clients + reserved(ioThreads: ioThreads, engine: engine, limit: .max)
        var limit = rlimit()
        if getrlimit(resource, &limit) == 0 {
            let hard = limit.rlim_max
            for attempt in [max(rlim_t(wanted), hard), hard] where limit.rlim_cur < attempt {
                var raised = rlimit(rlim_cur: attempt, rlim_max: attempt)
                if setrlimit(resource, &raised) == 0 { break }
            }
        }
        let files = current
        let allowed = clientsMax(ioThreads: ioThreads, engine: engine)
        if allowed < clients { return .insufficient(files: files, clients: allowed) }
        return before >= min(wanted, files) ? .sufficient : .raised(to: files)
    }

    /// The soft limit.
    static var current: Int {
        var limit = rlimit()
        return getrlimit(resource, &limit) == 0 ? Int(clamping: limit.rlim_cur) : 1024
    }

    /// The number of clients that the current limit allows; at least 1.
    static func clientsMax(ioThreads: Int, engine: StorageEngine = .memory) -> Int {
        let limit = current
        return max(1, limit - reserved(ioThreads: ioThreads, engine: engine, limit: limit))
    }

    private static func reserved(ioThreads: Int, engine: StorageEngine, limit: Int) -> Int {
        ServerLimits.reservedDescriptors + (ioThreads - 1) * ServerLimits.ioThreadDescriptors
            + StoreDirectory.descriptors(for: engine, limit: limit)
    }

    private static var resource: __rlimit_resource_t { __rlimit_resource_t(RLIMIT_NOFILE.rawValue) }
}
