internal import Access
internal import Bytes
internal import DequeModule
public import NodeCore
internal import Settings

/// The connections that have no user. Anybody can open them, so their number and their memory are limited.
public struct UnauthenticatedClients {
    /// Oldest first. Some may have authenticated or gone since.
    private var queue = Deque<SessionID>()
    private var count = 0
    /// The input and output that they hold.
    private var bytes = 0

    /// Call before a connection's user changes; for a new connection, with `isNew`.
    mutating func update(_ login: inout Login, hasUser: Bool, isNew: Bool, now: Instant) {
        if !isNew { remove(&login) }
        guard !hasUser else { return }
        count += 1
        guard isNew || login.user != nil else { return }
        queue.append(login.session)
        login.unauthenticatedSince = now
    }

    /// Stops counting a connection that has closed.
    public mutating func remove(_ login: inout Login) {
        if login.user == nil { count -= 1 }
        bytes -= exchange(&login.countedBytes, with: 0)
    }

    /// The next to close for a new connection, if they have their share of `maxclients` or no place is free. It may have
    /// authenticated or gone meanwhile.
    public mutating func takeOldest(amongConnections total: Int, _ context: borrowing NodeContext)
        -> SessionID?
    {
        let limit = context.configuration.maxclients
        guard context.access.users.anonymous == nil, count >= max(1, limit / 2) || total >= limit
        else { return nil }
        return queue.popFirst()
    }

    /// Counts what one of them holds now. Returns whether that is too much.
    public mutating func exceedsLimits(_ login: inout Login, inputBytes: Int, unsentBytes: Int)
        -> Bool
    {
        let held = inputBytes + unsentBytes
        bytes += held - exchange(&login.countedBytes, with: held)
        return unsentBytes > EngineLimits.unauthenticatedBytesMax
            || held > EngineLimits.loginBytes && bytes > EngineLimits.unauthenticatedTotalBytesMax
    }

    mutating func keep(where isUnauthenticated: (SessionID) -> Bool) {
        queue = queue.filter(isUnauthenticated)
    }
}
