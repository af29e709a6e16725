import Glibc
import Synchronization

/// Prints the replay command if a broken invariant stops the process, because the report is never
/// printed then.
///
/// The text is stored in raw memory, because a signal handler may not allocate. After printing it
/// the handler restores the default action; the faulting instruction then runs again and ends the
/// process as usual.
enum CrashNotice {
    /// The address and length of the text, for the signal handler.
    private static let address = Atomic<UInt>(0)
    private static let length = Atomic<Int>(0)

    /// Sets the text for the next run.
    static func prepare(_ text: String) {
        let bytes = Array(text.utf8)
        let memory = UnsafeMutablePointer<UInt8>.allocate(capacity: bytes.count)
        memory.initialize(from: bytes, count: bytes.count)
        length.store(0, ordering: .sequentiallyConsistent)
        let old = address.exchange(
            UInt(bitPattern: memory), ordering: .sequentiallyConsistent)
        length.store(bytes.count, ordering: .sequentiallyConsistent)
        UnsafeMutablePointer<UInt8>(bitPattern: old)?.deallocate()
        for number in [SIGILL, SIGTRAP, SIGSEGV, SIGABRT, SIGBUS] { signal(number, onCrash) }
    }

    fileprivate static func print() {
        let start = UnsafeRawPointer(bitPattern: address.load(ordering: .sequentiallyConsistent))
        _ = write(1, start, length.load(ordering: .sequentiallyConsistent))
    }
}

@c
private func onCrash(_ number: Int32) {
    CrashNotice.print()
    signal(number, SIG_DFL)
}
