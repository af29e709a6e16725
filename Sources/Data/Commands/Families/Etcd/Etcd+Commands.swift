internal import RESP
internal import Tenants

/// `SKEIN.ETCD`, into which the etcd front end translates its calls. `docs/etcd-commands.md` specifies it.
public enum Etcd {
    static let commands: [CommandSpec] = [
        .container("skein.etcd"),
        row("skein.etcd|read", arity: -6, .readonly),
        row("skein.etcd|write", arity: -6, [.write, .denyoom]),
        row("skein.etcd|delete", arity: -6, .write),
        row("skein.etcd|events", arity: -6, .readonly),
        // The client's node holds it back, and then it is executed like EVENTS.
        row("skein.etcd|wait", arity: -7, [.readonly, .skipSlowlog]),
        row("skein.etcd|grant", arity: 5, [.write, .denyoom]),
        row("skein.etcd|renew", arity: -4, .write),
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
            "skein.etcd|rights", arity: 3, [.noscript, .noMulti], scope: .node(.tenantRights)),
        CommandSpec(
            "skein.etcd|list", arity: 2, [.readonly, .noscript, .noMulti], scope: .node(.tenants)),
    ]

    /// Transactions and scripts lock keys, and a tenant is none: its name only chooses the group.
    private static func row(_ name: StaticString, arity: Int, _ flags: CommandFlags) -> CommandSpec
    {
        CommandSpec(
            name, arity: arity, flags.union([.noscript, .noMulti]), keys: .one(.at(2, .notKey)),
            execute)
    }

    private static let container = CommandTable.lookup(CommandName.bytes("skein.etcd"))!
    fileprivate static let ids = container.subcommands

    /// The row of a subcommand, which must exist.
    public static func subcommand(_ name: StaticString) -> CommandSpec {
        CommandTable.lookup(CommandName.bytes(name), in: container)!
    }
}

extension CommandSpec {
    /// Whether it is a subcommand of `SKEIN.ETCD`.
    public var isEtcd: Bool { Etcd.ids.contains(id) }
}
