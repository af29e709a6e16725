import ArgumentParser
internal import Backups
import JSONCoding
internal import ToolSupport

/// `skein recover DIR`, `skein recover DIR... --into NEW` and `skein recover DIR --skip-command GROUP:INDEX:N`
struct Recover: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract:
            "Brings back a cluster that has lost its majority, or that a command crashes at every start.",
        discussion: """
            For a cluster that has lost the majority of its directories for good. Without --force it \
            only prints what the directory holds, and what may be lost by going on from it: run it on \
            every directory that is left, and take the best. Keep a copy.

            With --force the directory becomes that of a new cluster, with this node as its only \
            member. Then start the node with 'join yes' in place of 'initial-cluster': it serves, and other \
            nodes can be added. The old members, should they come back, are refused, and refuse it; they \
            must not serve clients any more.

            With more nodes than replication-factor, no directory has all groups. Then name all that are \
            left, and a new one with --into. It gets the newest copy of each group; the others stay as \
            they are. If all copies of some groups are lost, --without-lost-slots saves the other groups.

            With --skip-command the cluster keeps its nodes. Stop the client that sends the command, and all \
            nodes. Run this on the directory of every node, first without --force to see the command. Then \
            start the nodes. Only that command is lost.

            Exits with 0 when it is done, or could be; with 1 when the directory is of no use for it; \
            with 2 when it cannot be looked at or written.
            """)

    @Argument(
        help: "The directories: what 'dir' says in the nodes' configurations.", transform: localPath
    )
    var directories: [String]

    @OptionGroup var encryption: Encryption

    @OptionGroup var output: Output

    @Option(help: "An empty or new directory for the new cluster's node.", transform: localPath)
    var into: String?

    @Flag(help: "With --into: the slots of groups that no directory holds begin without keys.")
    var withoutLostSlots = false

    @Flag(help: "Do it.")
    var force = false

    @Option(help: "The node's name in the new cluster; as before if it is not given.")
    var nodeName: String?

    @Option(
        help: ArgumentHelp(
            "The command not to execute: group, entry and position from the line 'crashed' in a node's log.",
            valueName: "group:index:n"))
    var skipCommand: String?

    func validate() throws {
        guard skipCommand == nil || directories.count == 1 && into == nil && nodeName == nil else {
            throw ValidationError(
                "--skip-command takes one directory, and neither --into nor --node-name")
        }
        guard !withoutLostSlots || into != nil else {
            throw ValidationError("--without-lost-slots needs --into DIR")
        }
        guard directories.count == 1 || into != nil else {
            throw ValidationError("Several directories need a new one to go into: --into DIR")
        }
    }

    func run() throws {
        let recovery: DirectoryRecovery
        do {
            recovery =
                try into.map {
                    try DirectoryRecovery(
                        merging: directories, into: $0, nodeName: nodeName,
                        acceptsLoss: withoutLostSlots, keys: encryption.keys)
                }
                ?? skipCommand.map {
                    try DirectoryRecovery(directories[0], skipping: $0, keys: encryption.keys)
                }
                ?? DirectoryRecovery(directories[0], nodeName: nodeName, keys: encryption.keys)
        } catch {
            throw Output.failure("\(error)", code: 2)
        }
        for line in recovery.lines { say(line) }
        func report(_ outcome: String, _ detail: String) {
            Output.result([
                "outcome": .string(outcome), "detail": .string(detail),
                "findings": JSON(recovery.lines),
            ])
        }
        switch recovery.finding {
        case .unusable(let reason):
            say("refused: \(reason)")
            report("refused", reason)
            throw ExitCode(1)
        case .needless(let reason):
            report("needless", reason)
            say(reason)
        case .ready(let name):
            guard force else {
                let effect =
                    skipCommand == nil
                    ? "becomes the cluster of \(name) alone" : "node skips \(name)"
                say("nothing was changed; with --force this \(effect)")
                return report("possible", name)
            }
            do { try recovery.carryOut() } catch {
                throw Output.failure("\(error)", code: 2)
            }
            report("done", name)
            guard skipCommand == nil else {
                return say("done: do the same on every other node, then start them")
            }
            say(
                """
                done: start the node with these lines in its configuration, and without initial-cluster:
                    node-name \(name)
                    join yes
                """)
            if let into { say("'dir' must name \(into)") }
        }
    }
}
