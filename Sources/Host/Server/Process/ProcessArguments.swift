internal import CSkein

/// The process's command line arguments, without the program name.
public func processArguments() -> [String] {
    (1..<max(1, skein_argument_count())).compactMap {
        skein_argument($0).map(String.init(cString:))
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
