import Administration
import ArgumentParser
import Glibc
import JSONCoding
internal import Migration
import Settings
internal import ToolSupport

/// `skein etcd`: the tenants of the etcd API.
struct Etcd: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Lists, creates, changes, deletes and restores etcd tenants.",
        discussion: """
            A tenant is an independent etcd keyspace with its own ports. A change exits with 1 if \
            a node's port could not be set, opened or saved in its configuration file. The change \
            still applies to the other nodes.
            """,
        subcommands: [List.self, Create.self, Change.self, Delete.self, Restore.self])

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Lists the tenants with their sizes and endpoints.")

        @OptionGroup var member: Member

        func run() throws {
            let report = try member.administer { try await $0.tenants() }
            Output.result(report) {
                table(
                    columns + ["RETENTION", "STATE", "ENDPOINTS"],
                    report["tenants"].elements.map { tenant in
                        let retention = tenant["retention"].integer ?? 0
                        let state =
                            tenant["nospace"].plain == "true"
                            ? Style.red("nospace") : tenant["state"].plain
                        return cells(of: tenant) + [
                            retention > 0 ? "\(retention)s" : "",
                            state == "absent" ? "unused" : state, tenant["endpoints"].plain,
                        ]
                    })
            }
        }
    }

    /// The arguments of `create` and `set`.
    struct Settings: ParsableArguments {
        @Argument(help: "The tenant: 1 to 64 characters of a-z 0-9 . _ -")
        var name: String

        @Option(
            help:
                "The port for etcd clients on every node; 0 for none. Nodes that share a host get consecutive ports."
        )
        var etcdPort: UInt16?

        @Option(
            help:
                "The size, including history, at which puts are refused, such as 512mb. New tenants get 2gb.",
            transform: Self.bytes)
        var quota: Int?

        @Option(
            help:
                "Compact history older than this, such as 90s, 15m, 2h or 1d. New tenants get 0, which never compacts.",
            transform: Self.seconds)
        var retention: Int?

        var values: TenantSettings {
            var settings = TenantSettings()
            settings.port = etcdPort.map { Int($0) }
            settings.quotaBytes = quota
            settings.retentionSeconds = retention
            return settings
        }

        private static func bytes(_ text: String) throws -> Int {
            guard let bytes = memoryValue(text), bytes > 0 else {
                throw ValidationError("it must be a size such as 512mb")
            }
            return bytes
        }

        private static func seconds(_ text: String) throws -> Int {
            // A bare number means hours to etcd, and seconds to the other options here.
            guard let seconds = text == "0" ? 0 : durationSeconds(text) else {
                throw ValidationError("it must be 0, or a duration such as 90s, 15m, 2h or 1d")
            }
            return seconds
        }
    }

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Creates an empty tenant.")

        @OptionGroup var settings: Settings

        @OptionGroup var member: Member

        func run() throws {
            let report = try member.administer {
                try await $0.createTenant(settings.name, settings.values)
            }
            try show(
                report, "created \(settings.name)",
                retry: "skein etcd set \(settings.name) --etcd-port \(settings.etcdPort ?? 0)")
        }
    }

    struct Change: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Changes a tenant's ports, quota or retention.")

        @OptionGroup var settings: Settings

        @OptionGroup var member: Member

        func validate() throws {
            guard settings.etcdPort != nil || settings.quota != nil || settings.retention != nil
            else {
                throw ValidationError("Give --etcd-port, --quota or --retention.")
            }
        }

        func run() throws {
            let report = try member.administer {
                try await $0.changeTenant(settings.name, settings.values)
            }
            try show(
                report,
                settings.quota == nil && settings.retention == nil
                    ? nil : "changed \(settings.name)")
        }
    }

    struct Delete: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Deletes a tenant with its keys, history and leases, and closes its ports.",
            discussion: """
                Asks for confirmation first. Without a terminal, --yes is required. The deletion \
                is also refused if a key changes before it is executed.
                """)

        @Argument(help: "The tenant.")
        var name: String

        @OptionGroup var member: Member

        @Flag(name: .shortAndLong, help: "Do not ask.")
        var yes = false

        func run() throws {
            let seen = try member.administer { try await $0.knownTenant(name) }
            if !yes {
                try confirm(
                    "\(name) has \(plural(seen.keys, "key")) and \(plural(seen.leases, "lease"))")
            }
            let report = try member.administer { try await $0.deleteTenant(name, seen: seen) }
            let isRecreated = report["recreated"].plain == "true"
            if isRecreated {
                complain("skein: a client's write has created \(name) again after the deletion")
            }
            try show(report, "deleted \(name)")
            if isRecreated { throw ExitCode(1) }
        }

        private func confirm(_ contents: String) throws {
            guard isatty(STDIN_FILENO) == 1 else {
                throw Output.failure("nothing was deleted: \(contents). Pass --yes to confirm")
            }
            guard isConfirmed("warning: \(contents)\nDelete it?") else {
                throw Output.failure("nothing was deleted")
            }
        }
    }

    struct Restore: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Loads a snapshot into an empty tenant. It must have been saved from Skein with etcdctl snapshot save.",
            discussion: """
                The whole file is verified first. Keys keep their revisions, versions and leases. The tenant's revision \
                jumps ahead and all history counts as compacted, so that clients drop their caches.
                """)

        @Argument(help: "The tenant. It need not be the one that was saved.")
        var name: String

        @Argument(help: "The file.", transform: localPath)
        var file: String

        @OptionGroup var member: Member

        func run() throws {
            do {
                let snapshot = try TenantSnapshot(path: file)
                let target = TenantImport(of: name, into: try ImportTarget(member))
                try target.begin()
                try snapshot.load(into: target)
                let loaded = try target.status()
                let revision = try target.end(at: snapshot.revisionAfterRestore)
                Output.result([
                    "tenant": .string(name), "keys": .integer(loaded.keys),
                    "leases": .integer(loaded.leases),
                    "saved_revision": .integer(snapshot.revision), "revision": .integer(revision),
                ]) {
                    [
                        "restored \(plural(loaded.keys, "key")) and \(plural(loaded.leases, "lease")) of revision \(snapshot.revision); \(name) is at revision \(revision)"
                    ]
                }
            } catch { throw Output.failure("\(error)") }
        }
    }

    /// What `skein status` shows of a tenant, too.
    static let columns = [
        "TENANT", "GROUP", "REVISION", "KEYS", "LEASES", "WATCHERS", "SIZE", "QUOTA",
    ]

    static func cells(of tenant: JSON) -> [String] {
        ["name", "group", "revision", "keys", "leases", "watchers"].map { tenant[$0].plain }
            + ["bytes", "quota"].map { tenant[$0].integer.map { FileSize($0).description } ?? "" }
    }

    /// Prints what a change did to each node's port, and throws unless it is complete.
    private static func show(_ report: JSON, _ headline: String?, retry: String = "this again")
        throws
    {
        let results = report["results"].elements
        if let headline, !Output.isJSON { say(headline) }
        Output.result(report) {
            results.filter { $0["changed"].plain == "true" }.map {
                "\($0["node"].plain): \($0["endpoint"].plain.isEmpty ? "port closed" : $0["endpoint"].plain)"
            }
        }
        let failures = results.filter { !$0["error"].plain.isEmpty }
        for failure in failures {
            let (state, remedy) =
                switch (failure["changed"].plain, failure["persisted"].plain) {
                case ("true", "true"):
                    (
                        "does not serve the tenant",
                        "Choose another port, or free this one: the node keeps trying it"
                    )
                case ("true", _):
                    (
                        "is changed only until it restarts",
                        "Make the same change in its configuration by hand"
                    )
                default: ("has not confirmed the change", "When that is resolved, run \(retry)")
                }
            complain(
                "skein: \(failure["node"].plain) \(state): \(failure["error"].plain). \(remedy)")
        }
        if !failures.isEmpty { throw ExitCode(1) }
    }
}
