import Glibc
internal import NodeAdmin
import Server

@main struct SkeinServer {
    static func main() {
        let arguments = processArguments()
        hideSecretArguments()
        exit(ServerCommand.run(arguments, admin: AdminCommands.self))
    }
}
