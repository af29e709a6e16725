import Testing

@testable import Commands

@Suite struct `Geo commands` {
    /// The comparison with redis-server shows that distances are right. This shows that they are the
    /// same on every processor, because a logged command may store them.
    @Test func `trigonometry gives the same bits everywhere`() {
        #expect(Trigonometry.sin(0.5).bitPattern == 0x3FDE_AEE8_744B_05F0)
        #expect(Trigonometry.sin(3).bitPattern == 0x3FC2_1038_6DB6_D55B)
        #expect(Trigonometry.cos(1.5).bitPattern == 0x3FB2_1BD5_4FC5_F9A7)
        #expect(Trigonometry.cos(-2.5).bitPattern == 0xBFE9_A2F7_EF85_8B7D)
        #expect(Trigonometry.asin(0.3).bitPattern == 0x3FD3_8015_9E14_F6FF)
        #expect(Trigonometry.asin(0.9).bitPattern == 0x3FF1_EA93_705F_A172)
        #expect(Trigonometry.asin(1) == .pi / 2)
        #expect(Trigonometry.asin(0) == 0)
    }
}
