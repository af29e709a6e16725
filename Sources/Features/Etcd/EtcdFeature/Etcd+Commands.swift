public import CommandTasks
public import Commands
internal import RESP
internal import Slots
public import Store
internal import Tenants

/// `SKEIN.ETCD`, into which the etcd front end translates its calls. `docs/developing/etcd-commands.md` specifies it.
public enum Etcd: NodeFeature {
    public static var parts: [any StatePart] { [TenantTable()] }
    public static func makeService() -> any NodeService { EtcdService() }

    /// `SKEIN.FEED TENANTS` returns the names of the group's tenants, and then the first slot of each tenant group that was
    /// split off it.
    public static func feed(_ verb: String, _ context: inout CommandContext) -> Bool {
        guard verb == "tenants" else { return false }
        let names = context.keyspace[TenantTable.self].names
        context.reply.array(names.count + context.movedTenants.count)
        for name in names { context.reply.bulk(name.span) }
        for slots in context.movedTenants { context.reply.integer(Int64(slots.first.raw)) }
        return true
    }

    public static let commands: [CommandSpec] = [
        .container("skein.etcd"),
        row("skein.etcd|read", arity: -6, .readonly),
        row("skein.etcd|write", arity: -6, [.write, .denyoom]),
        row("skein.etcd|delete", arity: -6, .write),
        row("skein.etcd|events", arity: -6, .readonly),
        // The client's node holds it back, and then it is executed like EVENTS.
        row("skein.etcd|wait", arity: -7, [.readonly, .skipSlowlog]).with(.deferred),
        row("skein.etcd|grant", arity: 5, [.write, .denyoom]),
        // Leases continue expiring during a pause, and their renewals change no key.
        row("skein.etcd|renew", arity: -4, .write).with(.ignoresWritePause),
        row("skein.etcd|revoke", arity: -4, .write),
        row("skein.etcd|ttl", arity: -5, .readonly),
        row("skein.etcd|leases", arity: -3, .readonly),
        row("skein.etcd|compact", arity: 4, .write),
        row("skein.etcd|alarm", arity: 4, .write),
        row("skein.etcd|hash", arity: 4, .readonly),
        row("skein.etcd|status", arity: 3, .readonly),
        row("skein.etcd|configure", arity: -3, [.write, .admin]),
        row("skein.etcd|drop", arity: 4, [.write, .admin]),
        row("skein.etcd|import", arity: -5, [.write, .denyoom, .admin]),
        CommandSpec(
            "skein.etcd|rights", arity: 3, [.noscript, .noMulti],
            scope: .node(.feature(EtcdService.Command.rights.rawValue))
        ).with([.ownNamespace, .needsNoPermission]),
        // The service checks that the user may read all keys.
        CommandSpec(
            "skein.etcd|snapshot", arity: 7, [.readonly, .noscript, .noMulti],
            scope: .node(.feature(EtcdService.Command.snapshot.rawValue))
        ).with(.ownNamespace),
        CommandSpec(
            "skein.etcd|list", arity: 2, [.readonly, .noscript, .noMulti],
            scope: .node(.feature(EtcdService.Command.list.rawValue))
        ).with(.ownNamespace),
    ]

    /// Transactions and scripts lock keys, and a tenant is none: its name only chooses the group. etcd's clients expect that a
    /// member's revision never falls.
    private static func row(_ name: StaticString, arity: Int, _ flags: CommandFlags) -> CommandSpec
    {
        CommandSpec(
            name, arity: arity, flags.union([.noscript, .noMulti]), keys: .one(.at(2, .notKey)),
            execute
        ).with([.ownNamespace, .loadsOwnValues, .monotonic])
    }

    private static let container = CommandTable.lookup(CommandName.bytes("skein.etcd"))!

    /// The row of a subcommand, which must exist.
    public static func subcommand(_ name: StaticString) -> CommandSpec {
        CommandTable.lookup(CommandName.bytes(name), in: container)!
    }
}

extension Etcd {
    public static let documentation = """
        @connection
        skein.etcd: Serves the etcd front end and its tools.
        skein.etcd|read tenant argument...: Executes an etcd transaction of reads.
        skein.etcd|write tenant argument...: Executes an etcd transaction.
        skein.etcd|delete tenant argument...: Executes an etcd transaction without puts.
        skein.etcd|events tenant argument...: Returns a slice of a tenant's history.
        skein.etcd|grant tenant id seconds: Creates a lease.
        skein.etcd|renew tenant argument...: Keeps leases alive.
        skein.etcd|revoke tenant argument...: Deletes a lease and its keys.
        skein.etcd|ttl tenant argument...: Returns the remaining time and the keys of a lease.
        skein.etcd|leases tenant [AFTER id]: Returns a slice of a tenant's leases.
        skein.etcd|compact tenant revision: Discards the history before a revision.
        skein.etcd|alarm tenant state: Raises or disarms the NOSPACE alarm.
        skein.etcd|hash tenant revision: Returns a digest of a tenant's history.
        skein.etcd|status tenant: Returns a tenant's state, size and settings.
        skein.etcd|configure tenant [QUOTA bytes] [RETENTION seconds]: Creates a tenant, or changes its settings.
        skein.etcd|drop tenant revision: Deletes a tenant.
        skein.etcd|import tenant id argument...: Executes a step of an import into a tenant.
        skein.etcd|wait tenant argument...: Waits for a revision, and returns a slice of the history.
        skein.etcd|rights tenant: Returns the ranges that the user may read and write.
        skein.etcd|snapshot tenant id node revision offset: Returns a piece of a tenant's snapshot.
        skein.etcd|list: Lists the tenants that the user may use.
        """
}
