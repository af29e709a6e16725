/// The limits of the process's control group, set by containers and service managers.
enum ControlGroup {
    /// The lowest memory limit of the group and its ancestors, in bytes, from cgroup version 2 or
    /// 1; nil if there is none.
    static func memoryLimit() -> Int? {
        guard let text = try? TextFile.read("/proc/self/cgroup") else { return nil }
        var least: Int?
        // One line per hierarchy: "0::/path" for version 2, "4:memory:/path" for version 1.
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let limit =
                switch fields[1] {
                case "": limit(of: String(fields[2]), below: "/sys/fs/cgroup", "memory.max")
                case "memory":
                    limit(
                        of: String(fields[2]), below: "/sys/fs/cgroup/memory",
                        "memory.limit_in_bytes")
                default: Int?.none
                }
            if let limit { least = min(least ?? limit, limit) }
        }
        return least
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
