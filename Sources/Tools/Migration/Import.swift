public import ArgumentParser
internal import DataFiles
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein import dump.rdb`, `skein import redis://HOST`, `skein import etcd://HOST`
public struct Import: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract:
            "Copies the data of a Redis or Valkey into the cluster, from an RDB file or live, or that of a running etcd.",
        discussion: """
            A file is read completely before anything is written, so that damage, module types and too \
            little memory are found first.

            With a URL, this follows the server as a replica; of a Redis Cluster, all its primaries. \
            Meanwhile the cluster serves reads and refuses other writers. When both sides are in sync, \
            press Enter or run it again with --cut-over: it compares all keys, stops the source's writes \
            for good, and opens Skein for them. docs/using/migrating.md has the details.

            An etcd is copied into an empty tenant, which serves no clients until the cut-over. Stop etcd's \
            clients yourself before that: the cut-over refuses while the source changes. It then raises etcd's NOSPACE \
            alarm, so that a forgotten client gets errors.

            An import that was interrupted can be run again. Exits with 0 when it is complete, else with 1.
            """)

    @Argument(
        help:
            "An RDB file, or redis://[[USER:]PASSWORD@]HOST[:PORT]; rediss:// for TLS. Or etcd://[USER[:PASSWORD]@]HOST[:PORT]; etcds:// for TLS. The password may also be in $SKEIN_SOURCE_PASSWORD."
    )
    var source: String

    @OptionGroup var member: Member

    @Option(help: "For an etcd: the tenant to fill, if not the one named default.")
    var tenant: String?

    @Flag(
        help:
            "Delete the keys and search indexes that the cluster has already. For an etcd: discard an unfinished import instead of resuming it."
    )
    var flush = false

    @Flag(help: "For a file: keep the keys that the cluster has, except those of the same names.")
    var merge = false

    @Flag(
        help:
            "Leave out keys of module types and of databases above 15, and the libraries of functions and search indexes that Skein refuses."
    )
    var skipUnsupported = false

    @Flag(help: "Begin although the data seems too large for the nodes' memory.")
    var skipMemoryCheck = false

    @OptionGroup(title: "Live import") var live: LiveOptions

    struct LiveOptions: ParsableArguments {
        @Flag(help: "Cut over as soon as both sides are in sync.")
        var cutOver = false

        @Flag(
            help:
                "You have stopped the source's writers yourself, so it needs neither CLIENT PAUSE nor CONFIG SET, and an etcd gets no alarm."
        )
        var writersStopped = false

        @Flag(
            help:
                "Give up an import: end import-mode, and keep the keys copied so far. Those of an etcd are discarded."
        )
        var abort = false

        @Option(help: "Where the source's RDB file and its stream wait, in files without names.")
        var spoolDir = "/var/tmp"

        @Option(help: "The CA certificates to trust for the source; the system's if not given.")
        var sourceCacert = ""

        @Option(help: "The client certificate for the source.")
        var sourceCert = ""

        @Option(help: "Its private key.")
        var sourceKey: String?
    }

    private var isLive: Bool { source.contains("://") }
    private var hasOwnNamespace: Bool {
        ["etcd://", "etcds://"].contains { source.utf8.starts(with: $0.utf8) }
    }

    public init() {}

    private func validateForEtcd() throws {
        if merge || skipUnsupported || skipMemoryCheck {
            throw ValidationError("--merge and the --skip options are not for an etcd.")
        }
        // The password would travel in the clear.
        if source.utf8.starts(with: "etcd://".utf8),
            !live.sourceCacert.isEmpty || !live.sourceCert.isEmpty
        {
            throw ValidationError("With certificates, the URL must begin with etcds://.")
        }
    }

    public func validate() throws {
        guard !hasOwnNamespace else { return try validateForEtcd() }
        guard tenant == nil, !(isLive && source.hasSuffix(":2379") && source.hasPrefix("http"))
        else {
            throw ValidationError(
                "To fill an etcd tenant, the URL must begin with etcd:// or etcds://.")
        }
        try checkFileOrRedisURL(source)
        if merge, flush || isLive {
            throw ValidationError("--merge is for a file, and excludes --flush.")
        }
        if !isLive, live.cutOver || live.abort || live.writersStopped {
            throw ValidationError("This option is for a live import.")
        }
    }

    public func run() throws {
        do {
            let target = try ImportTarget(member)
            if hasOwnNamespace {
                try EtcdImport(self, into: target).run()
            } else if isLive {
                try LiveImport(self, into: target).run()
                Output.result(["cut_over": .bool(!live.abort)])
            } else {
                try importFile(into: target)
            }
        } catch {
            throw Output.failure("\(error)")
        }
    }

    /// Throws unless the cluster may take a file. Returns the state of its import.
    @discardableResult
    private func checkTarget(_ target: ImportTarget, for own: ImportState) throws -> ImportState? {
        let state = try target.state()
        if try target.isInImportMode() {
            throw ConnectionError(
                "the cluster is in import-mode: finish the live import, or end the mode with CONFIG SET import-mode no"
            )
        }
        guard try flush || merge || state == own || !target.hasKeys() else {
            throw ConnectionError(
                "the cluster has keys already: say --flush to delete them, or --merge to keep them")
        }
        return state
    }

    private func importFile(into target: ImportTarget) throws {
        let file = try MappedFile(path: source)
        var survey = Survey()
        try survey.add(file, named: source)
        try survey.check(skipsUnsupported: skipUnsupported)
        let own = ImportState.file(file.fingerprint)
        // Before, so that a refused import does not end another one; afterwards, because only then is the view current.
        let state = try checkTarget(target, for: own)
        if !skipMemoryCheck {
            try target.checkMemory(for: survey.bytes, besideKeys: merge && state != own)
        }
        try target.begin()
        try checkTarget(target, for: own)
        if flush { try target.perform([words("FLUSHALL")]) }
        let begun = now()
        try target.setState(own)
        let loader = Loader(
            into: target, Libraries(target, skipsUnsupported: skipUnsupported), dropsExpired: true)
        try loader.load(file)
        try loader.finish()
        try target.end()
        survey.print()
        if !survey.searchNames.isEmpty {
            say(
                "warning: search indexes are not imported from a file: create them with FT.CREATE, or import from the running server"
            )
        }
        say(
            "imported \(survey.keyCount - loader.expiredCount) keys in \(seconds(since: begun)) s"
                + (loader.expiredCount > 0 ? "; \(loader.expiredCount) had expired" : ""))
        Output.result([
            "keys": .integer(survey.keyCount - loader.expiredCount),
            "expired": .integer(loader.expiredCount),
            "milliseconds": .integer(Int(now() - begun)),
        ])
    }
}

/// Validates the source of an import, or the target of an export.
func checkFileOrRedisURL(_ text: String) throws {
    let isRedisURL = ["redis://", "rediss://"].contains { text.utf8.starts(with: $0.utf8) }
    guard isRedisURL || !isRemoteLocation(text) else {
        throw ValidationError(
            "The file must be a local path, and a URL must begin with redis:// or rediss://.")
    }
}
