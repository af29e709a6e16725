internal import CSkein

/// The process's command line arguments, without the program name.
public func processArguments() -> [String] {
    (1..<max(1, skein_argument_count())).compactMap {
        skein_argument($0).map(String.init(cString:))
    }
}
