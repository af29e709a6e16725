internal import Glibc
internal import NodeCore

/// Facts about the process and the machine, for INFO.
struct ProcessFacts {
    private var facts = HostFacts()
    private let pageBytes = sysconf(Int32(_SC_PAGESIZE))
    private let controlGroupBytes = ControlGroup.memoryLimit() ?? .max
    private let heapStart = Int(bitPattern: sbrk(0))
    /// Mapped bytes that were not resident at the first reading, when all threads had started.
    private var unusedAddresses: Int?

    init(configurationFile: String) {
        facts.processID = getpid()
        facts.configurationFile = configurationFile
        facts.executable = Self.executable()
        facts.commit = BuildVersion.commit
        facts.isModified = BuildVersion.isModified
        facts.system = Self.system()
        facts.systemBytes = sysconf(Int32(_SC_PHYS_PAGES)) * pageBytes
        facts.startBytes = memory().resident
        facts.memoryBytes = memoryLimit()
    }

    /// Updates the facts. Costs two system calls and reading a small file, so call it about once a
    /// second.
    mutating func reading() -> HostFacts {
        var usage = rusage()
        if getrusage(RUSAGE_SELF.rawValue, &usage) == 0 {
            facts.userTime = Self.microseconds(usage.ru_utime)
            facts.systemTime = Self.microseconds(usage.ru_stime)
            facts.peakBytes = Int(usage.ru_maxrss) * 1024
        }
        let (virtual, resident) = memory()
        facts.residentBytes = resident
        if unusedAddresses == nil { unusedAddresses = virtual - resident }
        facts.memoryBytes = memoryLimit()
        return facts
    }

    /// The memory that resource limits and the control group allow, at most what the machine has.
    private func memoryLimit() -> Int {
        var least = min(facts.systemBytes, controlGroupBytes)
        least = min(least, Self.limit(__rlimit_resource_t(RLIMIT_DATA.rawValue)))
        let addresses = Self.limit(__rlimit_resource_t(RLIMIT_AS.rawValue))
        guard addresses < .max else { return least }
        // Stacks and libraries take addresses, and use little of them. The heap never returns its addresses, and no large
        // value fits into its holes, so all of it is deducted although that counts the keys in it twice.
        let (virtual, resident) = memory()
        let heap = Int(bitPattern: sbrk(0)) - heapStart
        return min(
            least, max(0, addresses - max(virtual - resident, (unusedAddresses ?? 0) + heap)))
    }

    private static func limit(_ resource: __rlimit_resource_t) -> Int {
        var limit = rlimit()
        return getrlimit(resource, &limit) == 0 ? Int(clamping: limit.rlim_cur) : .max
    }

    private static func microseconds(_ time: timeval) -> Int64 {
        Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_usec)
    }

    /// Mapped bytes and resident bytes of the process: the first numbers in /proc/self/statm, or 0
    /// if that cannot be read.
    private func memory() -> (virtual: Int, resident: Int) {
        let descriptor = open("/proc/self/statm", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return (0, 0) }
        defer { close(descriptor) }
        var text = [UInt8](repeating: 0, count: 128)
        let count = read(descriptor, &text, text.count)
        guard count > 0 else { return (0, 0) }
        let words = String(decoding: text[..<count], as: UTF8.self).split(separator: " ")
        guard words.count > 1, let virtual = Int(words[0]), let resident = Int(words[1]) else {
            return (0, 0)
        }
        return (virtual * pageBytes, resident * pageBytes)
    }

    /// "Linux 6.1.0 x86_64".
    private static func system() -> String {
        var name = utsname()
        guard uname(&name) == 0 else { return "" }
        func text<Field>(_ field: Field) -> String {
            withUnsafeBytes(of: field) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        }
        return "\(text(name.sysname)) \(text(name.release)) \(text(name.machine))"
    }

    /// The path of another program in this program's directory.
    func programBeside(_ name: String) -> String {
        let end = facts.executable.lastIndex(of: "/") ?? facts.executable.startIndex
        return "\(facts.executable[..<end])/\(name)"
    }

    private static func executable() -> String {
        var path = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = path.withUnsafeMutableBytes {
            readlink(
                "/proc/self/exe", $0.assumingMemoryBound(to: CChar.self).baseAddress!, $0.count)
        }
        return count > 0 ? String(decoding: path[..<count], as: UTF8.self) : ""
    }
}
