import Bytes
import Testing

@testable import Replication

@Suite struct NumberSetTests {
    @Test(arguments: 0..<30) func `it equals a plain set, whatever is inserted`(seed: UInt64) throws
    {
        var random = SeededGenerator(seed: seed)
        var numbers = NumberSet()
        var model: Set<UInt64> = [0]
        for _ in 0..<300 {
            let start = random.below(300)
            let range = start..<start + random.below(random.below(4) == 0 ? 30 : 3)
            if random.below(4) == 0 {
                var other = NumberSet()
                other.insert(range)
                let next = start + random.below(50)
                other.insert(next..<next + 2)
                numbers.formUnion(other)
                model.formUnion(next..<next + 2)
            } else {
                numbers.insert(range)
            }
            model.formUnion(range)
            for number in 0..<400 as Range<UInt64> {
                #expect(numbers.contains(number) == model.contains(number))
            }
            #expect(numbers.last == model.max())
            #expect(!model.contains(numbers.floor))
            numbers.checkInvariants()
            var bytes = ByteBuffer()
            numbers.encode(into: &bytes)
            var reader = ByteReader(bytes.readable)
            let decoded = try NumberSet(from: &reader)
            #expect(decoded == numbers)
        }
    }

    @Test func `a part has the floor and some of the ranges`() {
        var numbers = NumberSet()
        for start in stride(from: UInt64(2), to: 42, by: 2) { numbers.insert(start..<start + 1) }
        #expect(numbers.ranges.count == 20)
        #expect(numbers.part(from: 0, atMost: 20) == numbers)
        let part = numbers.part(from: 16, atMost: 16)
        #expect(part.floor == 1 && part.ranges == [34..<35, 36..<37, 38..<39, 40..<41])
    }
}
