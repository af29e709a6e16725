internal import DataFiles

/// The limits of the process's control group, set by containers and service managers.
enum ControlGroup {
    /// The lowest memory limit of the group and its ancestors, in bytes, from cgroup version 2 or
    /// 1; nil if there is none.
    static func memoryLimit() -> Int? {
        hierarchies().compactMap { limit(of: $0.group, below: $0.root, $0.limitFile) }.min()
    }

    /// The lowest CPU quota of the group and its ancestors, in cores; nil if there is none.
    static func cpuLimit() -> Double? {
        let lines = ((try? TextFile.read("/proc/self/cgroup")) ?? "").split(separator: "\n")
        return lines.flatMap { line -> [Double] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3,
                fields[1].isEmpty || fields[1].split(separator: ",").contains("cpu")
            else { return [] }
            // The quota and the period, in one file or in two. Without a quota, the first is "max" or -1.
            let (root, files) =
                fields[1].isEmpty
                ? ("/sys/fs/cgroup", ["cpu.max"])
                : ("/sys/fs/cgroup/cpu", ["cpu.cfs_quota_us", "cpu.cfs_period_us"])
            return ancestry(of: String(fields[2])).compactMap { path in
                let numbers = files.compactMap { try? TextFile.read("\(root)\(path)/\($0)") }
                    .flatMap { $0.split(whereSeparator: \.isWhitespace) }.compactMap { Double($0) }
                return numbers.count == 2 && numbers.allSatisfy { $0 > 0 }
                    ? numbers[0] / numbers[1] : nil
            }
        }.min()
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
        ancestry(of: group).compactMap { path in
            (try? TextFile.read("\(root)\(path)/\(file)")).flatMap {
                Int($0.split(separator: "\n").first ?? "")
            }
        }.min()
    }

    /// The paths from a group up to the root, which is empty.
    private static func ancestry(of group: String) -> [String] {
        let names = group.split(separator: "/")
        return (0...names.count).map { names.prefix($0).map { "/" + $0 }.joined() }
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
