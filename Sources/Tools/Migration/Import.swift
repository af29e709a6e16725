import Administration
public import ArgumentParser
internal import DataFiles
import Glibc
import JSONCoding
internal import ToolSupport

/// `skein import dump.rdb`, `skein import redis://HOST`, `skein import etcd://HOST`
public struct Import: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract:
            "Imports data from an RDB file, or from a running Redis, Valkey or etcd server.",
        discussion: """
            A file is read in full before anything is written, so that damage, unsupported module \
            types and a lack of memory are detected first.

            With a URL, the importer follows the server as a replica. For a Redis Cluster, it \
            follows all primaries. During the import, the cluster serves reads and refuses other \
            writes. When both sides are in sync, press Enter or run the command again with \
            --cut-over. The cut-over compares all keys, makes the source refuse writes until it restarts, \
            and enables them on Skein. See docs/using/migrating.md for details.

            Data from etcd is copied into an empty tenant, which serves no clients until the \
            cut-over. Stop etcd's clients first, because the cut-over is refused while the source \
            is changing. The cut-over raises etcd's NOSPACE alarm, so that any remaining client \
            gets errors.

            An interrupted import can be run again. Exits with 0 when the import is complete, and \
            with 1 otherwise.
            """)

    @Argument(
        help:
            "An RDB file, or redis://[[USER:]PASSWORD@]HOST[:PORT]; rediss:// for TLS. Or etcd://[USER[:PASSWORD]@]HOST[:PORT]; etcds:// for TLS. The password may also be in $SKEIN_SOURCE_PASSWORD."
    )
    var source: String

    @OptionGroup var member: Member

    @Option(help: "For etcd: the tenant to import into, if it is not the default tenant.")
    var tenant: String?

    @Flag(
        help:
            "Delete the cluster's existing keys and search indexes. For etcd: discard an unfinished import instead of resuming it."
    )
    var flush = false

    @Flag(
        help:
            "For a file: keep the cluster's existing keys, and overwrite those with the same names."
    )
    var merge = false

    @Flag(
        help:
            "Skip keys of module types, keys in databases above 15, and any function libraries and search indexes that Skein refuses."
    )
    var skipUnsupported = false

    @Flag(help: "Start even if the data seems too large for the nodes' memory.")
    var skipMemoryCheck = false

    @OptionGroup(title: "Live import") var live: LiveOptions

    struct LiveOptions: ParsableArguments {
        @Flag(help: "Cut over as soon as both sides are in sync.")
        var cutOver = false

        @Flag(
            help:
                "Declare that you have stopped the source's writers. The cut-over then sends no CLIENT PAUSE or CONFIG SET, and raises no etcd alarm."
        )
        var writersStopped = false

        @Flag(
            help:
                "Abort an import: turn off import-mode, and keep the keys copied so far. Keys copied from etcd are discarded."
        )
        var abort = false

        @Option(
            help:
                "The directory for temporary files that buffer the source's RDB file and replication stream."
        )
        var spoolDir = "/var/tmp"

        @Option(
            help: "The CA certificates to trust for the source. Default: the system's certificates."
        )
        var sourceCacert = ""

        @Option(help: "The client certificate for the source.")
        var sourceCert = ""

        @Option(help: "The private key of the client certificate.")
        var sourceKey: String?
    }

    private var isLive: Bool { source.contains("://") }
    private var hasOwnNamespace: Bool {
        ["etcd://", "etcds://"].contains { source.utf8.starts(with: $0.utf8) }
    }

    public init() {}

    private func validateForEtcd() throws {
        if merge || skipUnsupported || skipMemoryCheck {
            throw ValidationError("--merge and the --skip options do not apply to etcd.")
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
                "the cluster already has keys: pass --flush to delete them, or --merge to keep them"
            )
        }
        return state
    }

    private func importFile(into target: ImportTarget) throws {
        let file = try AppendOnlyFiles.openSnapshot(at: source)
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
            "imported \(plural(survey.keyCount - loader.expiredCount, "key")) in \(seconds(since: begun)) s"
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
