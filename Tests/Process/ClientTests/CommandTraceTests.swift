import Testing

@testable import Skein

@Suite struct CommandTraceTests {
    @Test func `the network gets equal time each way`() {
        let times = CommandTrace.place(microseconds: [1, 2, 0, 3], from: 5000, to: 15000)
        #expect(times == [7000, 8000, 10000, 10000, 13000])
    }

    @Test func `phases that took longer than the client waited are scaled down`() {
        let times = CommandTrace.place(microseconds: [10, 5, 0, 5], from: 5000, to: 15000)
        #expect(times == [5000, 10000, 12500, 12500, 15000])
    }

    @Test func `absurd durations and a clock that went back stay within the wait`() {
        let times = CommandTrace.place(microseconds: [.max, -1, .max], from: 0, to: 1024)
        #expect(times == [0, 512, 512, 1024])
        #expect(CommandTrace.place(microseconds: [1], from: 9, to: 5) == [9, 9])
    }
}
