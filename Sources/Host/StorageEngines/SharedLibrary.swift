internal import Glibc
internal import Tiering

/// A C library that is loaded on demand, so that a node without tiering runs without it. It is never unloaded.
///
/// A build needs RocksDB's header, because its C API changes between versions. SQLite's is stable, so its few prototypes are
/// declared in Swift.
struct SharedLibrary {
    private let handle: UnsafeMutableRawPointer
    private let name: String

    /// Loads the first of `files` that the dynamic linker finds.
    ///
    /// - Parameter package: Debian's name for it, for the error.
    init(_ name: String, files: [String], package: String) throws(ValueStoreError) {
        self.name = name
        for file in files {
            if let handle = dlopen(file, RTLD_NOW | RTLD_LOCAL) {
                self.handle = handle
                return
            }
        }
        throw .failed(
            "\(name) is not installed: \(files[0]) cannot be loaded. On Debian and Ubuntu, run 'apt-get install \(package)'"
        )
    }

    /// A function of the library. `Function` must be the `@convention(c)` type of its prototype.
    func function<Function>(_ symbol: String) throws(ValueStoreError) -> Function {
        guard let address = dlsym(handle, symbol) else { throw missing(symbol) }
        return unsafeBitCast(address, to: Function.self)
    }

    /// Passes the library's handle to `lookUp`, which returns the first symbol that it cannot find.
    func resolve(_ lookUp: (UnsafeMutableRawPointer) -> UnsafePointer<CChar>?)
        throws(ValueStoreError)
    {
        if let symbol = lookUp(handle) { throw missing(String(cString: symbol)) }
    }

    private func missing(_ symbol: String) -> ValueStoreError {
        .failed("the installed \(name) is too old: it lacks \(symbol)")
    }
}
