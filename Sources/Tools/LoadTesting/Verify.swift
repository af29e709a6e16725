public import ArgumentParser
import Bytes
import Glibc
import Synchronization
internal import ToolSupport

/// `skein verify`
public struct Verify: ParsableCommand {
    public static let configuration = CommandConfiguration(
        abstract:
            "Runs workloads on a cluster, and checks that no write is lost and no read is stale.",
        discussion: """
            The clients exercise registers, transfers between two keys, a job queue and a watch, \
            all under a new prefix 'skein:verify:ID:'. While it runs, kill or partition nodes \
            yourself, or pass --faults or --local. At the end, or on Ctrl-C, it reads every key \
            once more, checks the history for linearizability, deletes its keys, and writes a \
            report. It also works with Redis 7 and Valkey, without the watch.

            Exits with 0 if it finds no anomaly, with 1 if it finds one, and with 2 if the result \
            is inconclusive.
            """)

    enum Consistency: String, ExpressibleByArgument, CaseIterable { case linearizable, eventual }

    @OptionGroup var database: Database

    @Option(name: .shortAndLong, help: "Seconds to run for.")
    var duration = 60

    @Option(name: .shortAndLong, help: "Connections for each workload, each with a thread.")
    var clients = 5

    @Option(help: "The maximum number of commands per second, across all clients.")
    var rate = 2000

    @Flag(
        help:
            "Transfer leaders, and split groups and merge them again. Needs an administrator's permissions."
    )
    var faults = false

    @Flag(help: "Start three nodes in a temporary directory; kill, pause and restart them, too.")
    var local = false

    @Option(
        help: ArgumentHelp(
            "Treat the addresses as Sentinels that monitor this primary.", valueName: "name"))
    var sentinel: String?

    @Option(help: "The read consistency to use. With eventual, expect stale reads.")
    var consistency = Consistency.linearizable

    @Option(help: "Where to write the report.", transform: localPath)
    var report = "skein-verify.html"

    /// The whole history is kept in memory, at about 200 bytes for each command.
    private static let commandsMax = 10_000_000

    public init() {}

    public func validate() throws {
        for (name, value, range) in [
            ("duration", duration, 1...86_400), ("clients", clients, 1...16),
            ("rate", rate, 50...100_000),
        ] where !range.contains(value) {
            throw ValidationError(
                "--\(name) must be from \(range.lowerBound) to \(range.upperBound).")
        }
        guard duration * rate <= Self.commandsMax else {
            throw ValidationError(
                "--duration times --rate must be at most \(Self.commandsMax): for this duration, give --rate \(Self.commandsMax / duration)."
            )
        }
        let member = database.member
        guard
            !local
                || member.host.isEmpty && member.port == nil && member.login.url == nil
                    && sentinel == nil
        else {
            throw ValidationError("--local starts its own cluster, and takes no address.")
        }
    }

    public func run() throws {
        let verdict: VerifyReport.Verdict
        do { verdict = try verify() } catch { throw Output.failure("\(error)", code: 2) }
        throw ExitCode(verdict.exitCode)
    }

    private func verify() throws -> VerifyReport.Verdict {
        try checkReportIsWritable()
        Interruption.install()
        var database = database
        let cluster = local ? try LocalCluster() : nil
        defer { cluster?.remove() }
        if let cluster {
            Login.forgetEnvironment()
            database.member.host = cluster.addresses
            try cluster.start()
        }
        let target: VerifyTarget
        do {
            target = try VerifyTarget(
                database, sentinel: sentinel, readsEventually: consistency == .eventual,
                waitSeconds: local ? 20 : 3)
        } catch {
            throw ConnectionError(cluster?.crashes.first ?? "\(error)")
        }
        guard target.isSkein || !faults && consistency == .linearizable else {
            throw ConnectionError(
                "--faults and --consistency work only with Skein, and this is \(target.product)")
        }
        let run = VerifyRun(
            target, clientsPerWorkload: clients, rate: rate, duration: .seconds(Int64(duration)))
        say("verifying \(target.title) for \(duration) s, with keys below \(run.prefix)")
        run.start()
        var nemesis = faults || local ? Nemesis(target.member, cluster, run) : nil
        while run.wait(.seconds(nemesis == nil ? 1 : 2)) { nemesis?.strike() }
        var result = run.finish()
        result.crashes = cluster?.crashes ?? []
        result.warnings += target.warnings + (nemesis?.warnings ?? [])
        result.inconclusiveReasons += nemesis?.inconclusiveReasons ?? []
        if let cluster, result.verdict != .noAnomaly {
            cluster.keepsFiles = true
            result.warnings.append("the nodes' logs and data are kept in \(cluster.directory)")
        }
        do { try write(VerifyPage(result).html) } catch {
            result.show(page: nil)
            guard result.verdict == .anomalies else { throw error }
            complain("skein: \(error)")
            return .anomalies
        }
        result.show(page: report)
        return result.verdict
    }

    /// Leaves an earlier report as it is.
    private func checkReportIsWritable() throws {
        // A link to a file that does not exist yet must stay.
        var status = stat()
        let isNew = lstat(report, &status) != 0
        let descriptor = open(report, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { throw reportError() }
        close(descriptor)
        if isNew { unlink(report) }
    }

    private func write(_ html: String) throws {
        guard let file = fopen(report, "we") else { throw reportError() }
        let isWritten = fputs(html, file) >= 0
        guard fclose(file) == 0, isWritten else { throw reportError() }
    }

    private func reportError() -> ConnectionError {
        ConnectionError("cannot write the report to \(report): \(String(cString: strerror(errno)))")
    }
}

/// The first Ctrl-C ends the workloads early, so that they are still checked and their keys deleted. The second terminates the process.
enum Interruption {
    private static let wasSignalled = Atomic(false)

    static var isRequested: Bool { wasSignalled.load(ordering: .relaxed) }

    static func install() {
        signal(SIGPIPE, SIG_IGN)
        for number in [SIGINT, SIGTERM, SIGHUP] {
            // Whoever ignores it, as nohup does, wants the run to continue.
            let former = signal(number) { number in
                Interruption.wasSignalled.store(true, ordering: .relaxed)
                if number != SIGHUP { signal(number, SIG_DFL) }
            }
            if number == SIGHUP, unsafeBitCast(former, to: Int.self) == 1 {
                signal(number, SIG_IGN)
            }
        }
    }
}
