import TestSupport

/// Cuts links between members with rules of the kernel's packet filter.
///
/// Each member has its own address (127.0.0.1 to 127.0.0.5), which is also the source address of
/// its links to peers. A rule on both addresses therefore matches exactly one direction between one
/// pair. Clients use another address and are never cut off.
struct Firewall {
    /// Drops packets from one member to another. Members are numbered from 1.
    struct Cut: Hashable {
        var from: Int
        var to: Int
    }

    private static let table = "skein_torture"
    private(set) var cuts: Set<Cut> = []

    /// Creates the table; throws if this process may not.
    init() throws {
        try Self.change([
            "add table ip \(Self.table)", "delete table ip \(Self.table)",
            "add table ip \(Self.table)",
            "add chain ip \(Self.table) cuts { type filter hook input priority 0; policy accept; }",
        ])
    }

    /// Adds cuts, all at once.
    mutating func add(_ more: some Sequence<Cut>) throws {
        cuts.formUnion(more)
        try install()
    }

    /// Removes all cuts.
    mutating func heal() throws {
        guard !cuts.isEmpty else { return }
        cuts = []
        try install()
    }

    /// Removes the table.
    func remove() { _ = try? shell("nft delete table ip \(Self.table)") }

    private func install() throws {
        var rules = ["flush chain ip \(Self.table) cuts"]
        for cut in cuts {
            rules.append(
                "add rule ip \(Self.table) cuts ip saddr \(Member.address(cut.from)) "
                    + "ip daddr \(Member.address(cut.to)) drop")
        }
        try Self.change(rules)
    }

    /// Executes commands of nft, all or none.
    private static func change(_ commands: [String]) throws {
        try mustRun("nft -f - <<'END'\n\(commands.joined(separator: "\n"))\nEND\n")
    }
}
