internal import DataFiles

/// The limits of the process's control group, set by containers and service managers.
enum ControlGroup {
    /// The lowest memory limit of the group and its ancestors, in bytes, from cgroup version 2 or
    /// 1; nil if there is none.
    static func memoryLimit() -> Int? {
        hierarchies().compactMap { limit(of: $0.group, below: $0.root, $0.limitFile) }.min()
    }

    /// The bytes that the group's processes use, without cached files.
    static func usedMemory() -> Int? {
        hierarchies().compactMap { each in
            // In a container, the root may be the group itself.
            [each.root + each.group, each.root].compactMap {
                kernelCounter(each.usedField, in: $0 + "/memory.stat")
            }.first
        }.max()
    }

    private struct Hierarchy { let group, root, limitFile, usedField: String }

    private static func hierarchies() -> [Hierarchy] {
        guard let text = try? TextFile.read("/proc/self/cgroup") else { return [] }
        // One line per hierarchy: "0::/path" for version 2, "4:memory:/path" for version 1.
        return text.split(separator: "\n").compactMap { line -> Hierarchy? in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return nil }
            let group = String(fields[2])
            switch fields[1] {
            case "":
                return Hierarchy(
                    group: group, root: "/sys/fs/cgroup", limitFile: "memory.max", usedField: "anon"
                )
            case "memory":
                return Hierarchy(
                    group: group, root: "/sys/fs/cgroup/memory", limitFile: "memory.limit_in_bytes",
                    usedField: "total_rss")
            default: return nil
            }
        }
    }

    private static func limit(of group: String, below root: String, _ file: String) -> Int? {
        var path = group == "/" ? "" : group
        var least: Int?
        while true {
            if let text = try? TextFile.read("\(root)\(path)/\(file)"),
                let limit = Int(text.split(separator: "\n").first ?? "")
            {
                least = min(least ?? limit, limit)
            }
            guard let slash = path.lastIndex(of: "/") else { return least }
            path = String(path[..<slash])
        }
    }
}

/// The bytes that can still be allocated on this machine and within the control group; nil if that is unknown.
public func availableMemoryBytes() -> Int? {
    let machine = kernelCounter("MemAvailable:", in: "/proc/meminfo").map { $0 << 10 }
    let group = ControlGroup.memoryLimit().map { max(0, $0 - (ControlGroup.usedMemory() ?? 0)) }
    return [machine, group].compactMap { $0 }.min()
}

/// The number behind a name, in a file that has one such pair per line.
private func kernelCounter(_ name: String, in path: String) -> Int? {
    guard let text = try? TextFile.read(path) else { return nil }
    let lines = text.split(separator: "\n").map { $0.split(separator: " ") }
    return lines.first { $0.count > 1 && $0[0] == name }.flatMap { Int($0[1]) }
}
