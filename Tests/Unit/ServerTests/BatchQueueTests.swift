import Bytes
import DataFiles
import Testing
import UV

@testable import Server

@Suite struct BatchQueueTests {
    private static func post(_ number: Int, to queue: BatchQueue<Int>, blockingAt limit: Int = .max)
        -> Int
    {
        var batch = MessageBatch<Int>()
        batch.payloads.append(littleEndian: UInt64(number))
        batch.append(number, payloadBytes: 8)
        return queue.post(&batch, blockingAt: limit)
    }

    @Test func `messages arrive in order with their payloads, and the backlog stays bounded`()
        throws
    {
        let (loop, queue, count) = (try Loop(), BatchQueue<Int>(), 10_000)
        let largestBacklog = Monitor(0)
        let sender = try Thread(name: "sender") {
            for number in 0..<count {
                let backlog = Self.post(number, to: queue, blockingAt: 64)
                largestBacklog.withLock { $0 = max($0, backlog) }
            }
        }
        var (received, isIntact) = (0, true)
        try queue.attach(to: loop) { number, payload in
            if number != received || payload.count != 8 || payload[0] != UInt8(number % 256) {
                isIntact = false
            }
            received += 1
        }
        while received < count { loop.runOnce() }
        sender.join()
        queue.close()
        loop.closeAllHandles()
        #expect(isIntact)
        #expect(largestBacklog.withLock { $0 } <= 64)
    }

    @Test func `closing releases a sender that waits`() throws {
        let queue = BatchQueue<Int>()
        #expect(Self.post(0, to: queue) == 0)
        #expect(Self.post(1, to: queue) == 16)
        let hasPosted = Monitor(false)
        let sender = try Thread(name: "sender") {
            _ = Self.post(2, to: queue, blockingAt: 16)
            hasPosted.withLock { $0 = true }
        }
        SystemClock.sleep(.milliseconds(50))
        #expect(hasPosted.withLock { $0 } == false)
        queue.close()
        sender.join()
    }
}
