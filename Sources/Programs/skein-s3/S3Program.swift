internal import Dispatch
internal import Glibc
internal import ObjectStorage

/// Serves one bucket on standard input, which is a `StoreChannel`.
@main
enum S3Program {
    static func main() {
        let arguments = CommandLine.arguments
        if arguments.count == 2, arguments[1] == "--version" { return print("skein-s3 0.2.0") }
        guard arguments.count == 2, let location = try? S3Location(arguments[1]) else {
            print(
                "skein-s3 is the S3 client that skein starts for an s3:// URL. See docs/operating/object-storage.md."
            )
            exit(2)
        }
        // Retries must not outlive the program that asked for the write.
        DispatchQueue.global().async {
            var hangup = pollfd(fd: STDIN_FILENO, events: 0, revents: 0)
            while poll(&hangup, 1, -1) < 0, errno == EINTR {}
            _exit(0)
        }
        StoreChannel(socket: STDIN_FILENO).serve(Bucket(location))
    }
}

/// The first of these environment variables that is not empty.
func environment(_ names: String...) -> String? {
    names.compactMap { getenv($0) }.map { String(cString: $0) }.first { !$0.isEmpty }
}
