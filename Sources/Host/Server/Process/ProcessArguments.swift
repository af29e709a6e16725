internal import CSkein
internal import Configuration
internal import Glibc

/// The process's command line arguments, without the program name.
public func processArguments() -> [String] {
    (1..<max(1, skein_argument_count())).compactMap {
        skein_argument($0).map(String.init(cString:))
    }
}

/// Overwrites the values of secret directives in the process's own arguments, which every user of the machine can list.
/// Call this after `processArguments`.
public func hideSecretArguments() {
    var isSecret = false
    for index in 1..<max(1, skein_argument_count()) {
        guard let argument = skein_argument(index) else { continue }
        let length = strlen(argument)
        let bytes = UnsafeRawBufferPointer(start: argument, count: length)
        var start = 0
        if bytes.starts(with: "--".utf8) {
            let name = bytes.dropFirst(2).prefix { $0 != UInt8(ascii: "=") }
            isSecret = Directive.isSecret(String(decoding: name, as: UTF8.self))
            start = name.count + 3
        }
        guard isSecret, start < length else { continue }
        memset(UnsafeMutablePointer(mutating: argument) + start, 0x2A, length - start)
    }
}

/// Whether all of them are UTF-8. `processArguments` repairs those that are not.
public func areProcessArgumentsText() -> Bool {
    (1..<max(1, skein_argument_count())).allSatisfy {
        skein_argument($0).flatMap { String(validatingCString: $0) } != nil
    }
}

/// The version and commit of this build, for `--version`.
public var buildVersion: String {
    BuildVersion.text.split(separator: " ")[1...2].joined(separator: " ")
}
