import ArgumentParser
import EtcdAPI

@main enum Main {
    /// `etcd` is no subcommand of `Gateway`, which would take the options that both have for itself.
    static func main() async {
        let arguments = Array(CommandLine.arguments.dropFirst())
        if arguments.first == "etcd" {
            await EtcdCommand.main(Array(arguments.dropFirst()))
        } else {
            await Gateway.main(arguments)
        }
    }
}
