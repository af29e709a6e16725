import Bytes
import Cluster
import Testing

@Suite struct ClusterSettingsTests {
    private static func users(_ count: Int, seed: UInt64) -> [UInt8] {
        var random = SeededGenerator(seed: seed)
        return (0..<count).map { _ in UInt8(random.below(3)) }
    }

    private static func changes(_ settings: ClusterSettings, to users: [UInt8]) -> [ClusterSettings
        .Change]
    {
        settings.changes(setting: ["users": users, "other": [1]]) { 7 }
    }

    @Test func `a series of changes fits log entries, and only its last change shows`() throws {
        let large = Self.users(100_000, seed: 1)
        let tables = [
            large, large, large + large, Array(large.dropFirst(10)), Array(large.dropLast(48_000)),
            [1],
            Self.users(48_000, seed: 2), Self.users(ClusterSettings.usersBytesMax, seed: 3),
        ]
        var settings = ClusterSettings()
        for table in tables {
            let before = settings.values["users"]
            for change in Self.changes(settings, to: table) {
                var bytes = ByteBuffer()
                NodeChange.configure(change).encode(into: &bytes)
                let count = bytes.count
                let isUnchanged = settings.values["users"] == before
                #expect(count < 58 << 10 && isUnchanged)
                settings = try #require(settings.applying(change, clusterVersion: 7))
            }
            let isExact = settings.values == ["users": table, "other": [1]]
            #expect(isExact)
        }
    }

    @Test func `another change ends a series, and a founding never keeps its draft`() throws {
        let series = Self.changes(ClusterSettings(), to: Self.users(100_000, seed: 1))
        #expect(ClusterSettings().applying(series[0], clusterVersion: 6) == nil)
        var settings = ClusterSettings()
        for change in series.prefix(2) {
            settings = try #require(settings.applying(change, clusterVersion: 7))
        }
        #expect(settings.deferringLargeUsers.values.isEmpty)
        let other = ClusterSettings.Change(base: 2, token: 8, values: [:])
        settings = try #require(settings.applying(other, clusterVersion: 7))
        #expect(settings.values.isEmpty)
        #expect(series.allSatisfy { settings.applying($0, clusterVersion: 7) == nil })
    }
}
