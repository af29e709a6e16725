import Bytes
import Cluster
import Commands
import RESP
import Raft
import Simulator
import Slots
import Store
import Tenants
import Testing
import Tiering

@testable import Replication

/// Tenants as a part of the replicated state.
@Suite struct TenantStateTests {
    private func filled(tier: ColdTier? = nil) -> TenantGroup {
        let group = TenantGroup(tier: tier)
        for name in ["a", "b", "c", "t"] { group("GRANT \(name) 1 10") }
        group("CONFIGURE t RETENTION 60")
        let value = String(repeating: "v", count: 500)
        for number in 0..<120 {
            group.put("k\(number % 50)", "\(number)\(value)", lease: number % 2)
        }
        group.wait()
        group("COMPACT t 70")
        return group
    }

    private func changeEverything(_ group: TenantGroup) {
        group("REVOKE t 1")
        group("DROP a 1")
        group("GRANT new 1 5")
        group("DELETE t 0 1 0 DEL k l _")
        group("COMPACT t \(group.tenant.revision)")
        group.wait()
    }

    @Test func `a snapshot has the state at its beginning, and goes on alike`() throws {
        let (group, loaded) = (filled(), TenantGroup())
        let hash = group.hash
        try loaded.load(group.image { changeEverything(group) })
        #expect(loaded.hash == hash && group.hash != hash)
        changeEverything(loaded)
        #expect(try loaded.image() == group.image())
        #expect(loaded.table.byteCount == group.table.byteCount)
    }

    @Test func `a changed value in an image is found`() throws {
        var image = try filled().image()
        image[try #require(image.firstRange(of: "vvvv".utf8)).lowerBound] ^= 1
        #expect(throws: SnapshotContentError.self) { try TenantGroup().load(image) }
    }

    @Test func `a rollback undoes everything`() throws {
        let group = filled()
        let (image, bytes) = (try group.image(), group.table.byteCount)
        group.state.context.keyspace.beginSpeculation()
        changeEverything(group)
        group.state.context.keyspace.endSpeculation()
        #expect(try group.image() == image)
        #expect(group.table.byteCount == bytes)
    }

    @Test func `cold values go unnoticed, and are released with their last user`() throws {
        let tier = ColdTier(simulated: SimulatedStore())
        let (tiered, plain) = (filled(tier: tier), filled())
        try tiered.spill()
        #expect(tier.valueCount == 120)
        #expect(tiered.table.byteCount == plain.table.byteCount - tier.storedBytes)
        #expect(tiered("EVENTS t 70 0 p") == plain("EVENTS t 70 0 p"))
        let blocked = tier.statistics.blockingLoads
        #expect(try tiered.image { changeEverything(tiered) } == plain.image())
        #expect(tier.statistics.blockingLoads == blocked)
        #expect(tier.valueCount == 0)
    }

    @Test func `values are counted and spilled while a snapshot loads`() throws {
        let (tiered, plain) = (TenantGroup(tier: ColdTier(simulated: SimulatedStore())), filled())
        var peak = 0
        try tiered.load(plain.image()) {
            peak = max(peak, tiered.table.byteCount)
            try tiered.spill()
        }
        #expect(peak < plain.table.byteCount / 2)
        #expect(tiered.hash == plain.hash)
    }

    @Test func `a split moves tenants with their memory`() throws {
        let lower = filled()
        let bytes = lower.table.byteCount
        let child = lower.apply(.split) {
            SplitPayload(time: LogTime(time: 0), group: GroupID(2), slot: HashSlot(8192)).encode(
                into: &$0)
        }
        let upper = TenantGroup(try #require(child).take())
        #expect(lower.table.all.map { $0.name.span.text } == ["b", "c"])
        #expect(upper.table.all.map { $0.name.span.text } == ["a", "t"])
        #expect(lower.table.byteCount + upper.table.byteCount == bytes)
        upper.wait(10_000)
        #expect(upper.tenant.keyCount == 25)
    }

    @Test func `a merge brings tenants together, whatever follows the retire entries`() throws {
        var hashes: [UInt64] = []
        for isLate in [false, true] {
            let lower = filled()
            let bytes = lower.table.byteCount
            let child = lower.apply(.split) {
                SplitPayload(time: LogTime(time: 0), group: GroupID(2), slot: HashSlot(8192))
                    .encode(into: &$0)
            }
            var retirements: [Retirement] = []
            for parent in [lower, TenantGroup(try #require(child).take())] {
                parent.apply(.retire) {
                    RetirePayload(time: LogTime(time: 0), child: GroupID(3), term: 1).encode(
                        into: &$0)
                }
                if isLate {
                    parent.apply(.noop)
                    parent.wait(60_000)
                }
                #expect(parent.table.all.isEmpty)
                if let retirement = parent.state.retirement { retirements.append(retirement) }
            }
            try #require(retirements.count == 2)
            let merged = TenantGroup(retirements[0].join(retirements[1]))
            #expect(merged.table.all.map { $0.name.span.text } == ["a", "b", "c", "t"])
            #expect(merged.table.byteCount == bytes && merged.tenant.leaseCount == 1)
            hashes.append(merged.hash)
        }
        #expect(hashes[0] == hashes[1])
    }

    @Test func `the consistency check finds another value`() {
        let digests = ["1", "1", "2"].map {
            let group = filled()
            group.put("k", $0)
            return group.state.consistencyCheck(ConsistencyCheckPayload(firstSlot: 0, slots: 1))
        }
        #expect(digests[0] == digests[1] && digests[1] != digests[2])
    }

    @Test func `before version 7, elections extend a lease once between renewals`() {
        let group = filled()
        for isRenewed in [true, false] {
            group.apply(.noop)
            group.wait(20_000)
            group.apply(.noop)
            group.wait(4999)
            #expect(group.tenant.leaseCount == 1)
            if isRenewed { group("RENEW t 1") }
        }
        group.wait(1)
        #expect(group.tenant.leaseCount == 0)
    }

    @Test(arguments: [(0, 60_000_000), (7, 6_000_000)])
    func `restores of one backup never repeat a revision`(version: UInt32, distance: Int64) {
        let revisions = [1_800_000_000_000, 1_800_000_060_000].map { (date: Int64) in
            let group = filled()
            group.state.context.keyspace.notifyParts(
                .restored(unixMilliseconds: date, clusterVersion: version))
            group.wait(3_600_000)
            group.wait(9999)
            #expect(group.tenant.keyCount == 50)
            #expect(group.error("READ t 0 1 0 RANGE k _ 121 0 _") == .compacted)
            return group.tenant.revision
        }
        #expect(revisions[1] - revisions[0] == distance)
    }

    /// A new tenant, one that was just restored, one from a clock that is ahead, and one that version 0.1 has restored.
    @Test(arguments: [1, 6_431_039_999_000, 6_500_000_000_000, 1_799_000_000_000_000])
    func `restored revisions rise with the date, and stay short if they can`(saved: Int64) {
        let revisions = [1_800_000_000_000, 1_800_000_060_000].map {
            RestoredRevision.after(saved, unixMilliseconds: $0)
        }
        #expect(saved < revisions[0] && revisions[0] + 6_000_000 <= revisions[1])
        #expect("\(revisions[1])".count <= max(14, "\(saved)".count))
    }

    @Test func `an import resumes only from its own source, and shuts out its predecessor`() throws
    {
        let (group, loaded) = (TenantGroup(clusterVersion: 7), TenantGroup(clusterVersion: 7))
        for step in ["BEGIN", "LOAD k v 2 2 1 0", "PROGRESS 77 5"] { group("IMPORT t 1 \(step)") }
        try loaded.load(try group.image())
        #expect(loaded.error("IMPORT t 2 RESUME 78") == .noImport)
        #expect(loaded("IMPORT t 2 RESUME 77") == "5" && loaded.tenant.keyCount == 1)
        #expect(loaded.error("IMPORT t 1 PROGRESS 77 6") == .noImport)
        group("IMPORT t 3 BEGIN")
        loaded("IMPORT t 2 END 6")
        for each in [group, loaded] { #expect(each.error("IMPORT t 4 RESUME 77") == .noImport) }
    }
}
