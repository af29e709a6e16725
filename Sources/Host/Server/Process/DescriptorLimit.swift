internal import Glibc

/// Raises the process's limit of open files to what `maxclients` needs.
enum DescriptorLimit {
    enum Outcome: Equatable {
        case sufficient
        case raised(to: Int)
        /// The system allows only this many files, and therefore only this many clients.
        case insufficient(files: Int, clients: Int)
    }

    /// Frees space for `clients` clients and the process's own files. Raises the soft limit to the
    /// hard one, so that CONFIG SET maxclients has space too, and the hard limit if necessary and
    /// permitted.
    static func ensureCapacity(forClients clients: Int, ioThreads: Int = 1, hasStore: Bool = false)
        -> Outcome
    {
        let reserved = reserved(ioThreads: ioThreads, hasStore: hasStore)
        let wanted = clients + reserved
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0 else {
            return .insufficient(files: 1024, clients: 1024 - reserved)
        }
        let hard = limit.rlim_max
        let wasSufficient = limit.rlim_cur >= rlim_t(wanted)
        for attempt in [max(rlim_t(wanted), hard), hard] where limit.rlim_cur < attempt {
            limit.rlim_cur = attempt
            limit.rlim_max = attempt
            if setrlimit(resource, &limit) == 0 { break }
            getrlimit(resource, &limit)
        }
        if wasSufficient { return .sufficient }
        let files = Int(clamping: limit.rlim_cur)
        if files >= wanted { return .raised(to: files) }
        return .insufficient(files: files, clients: files - reserved)
    }

    /// The number of clients that the current limit allows.
    static func clientsMax(ioThreads: Int, hasStore: Bool = false) -> Int {
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0 else { return 0 }
        return max(
            1, Int(clamping: limit.rlim_cur) - reserved(ioThreads: ioThreads, hasStore: hasStore))
    }

    private static func reserved(ioThreads: Int, hasStore: Bool) -> Int {
        ServerLimits.reservedDescriptors + (ioThreads - 1) * ServerLimits.ioThreadDescriptors
            + (hasStore ? StoreDirectory.descriptorsMax : 0)
    }

    private static var resource: __rlimit_resource_t { __rlimit_resource_t(RLIMIT_NOFILE.rawValue) }
}
