import Bytes
import Cryptography
import Testing

@Suite struct RecordCipherTests {
    private func cipher(key: UInt8 = 1, seed: UInt8) -> RecordCipher {
        RecordCipher(rootKey: Digest.sha256([key]), seed: Digest.sha256([seed]))
    }

    private func sealed(_ text: [UInt8], by cipher: RecordCipher) -> [UInt8] {
        var bytes = ByteBuffer()
        cipher.append(sealing: text.span, number: 7, to: &bytes)
        return bytes.copyBytes()
    }

    private func opened(_ record: [UInt8], key: UInt8 = 1, number: UInt64 = 7) -> [UInt8]? {
        var text = ByteBuffer()
        let isOpen = cipher(key: key, seed: 0).open(record.span, number: number, into: &text)
        return isOpen ? text.copyBytes() : nil
    }

    @Test(arguments: [0, 1, 16, 100])
    func `a record opens only unchanged, with its key and in its place`(count: Int) {
        let text = [UInt8](repeating: 0x41, count: count)
        let record = sealed(text, by: cipher(seed: 1))
        #expect(opened(record) == text)
        #expect(opened(record, key: 2) == nil)
        #expect(opened(record, number: 8) == nil)
        for at in record.indices {
            var changed = record
            changed[at] ^= 1
            #expect(opened(changed) == nil)
            #expect(opened(Array(record[..<at])) == nil)
        }
    }

    @Test func `no two records share a key stream, within a process or across restarts`() {
        var streams: Set<ArraySlice<UInt8>> = []
        for process in 0..<10 as Range<UInt8> {
            let cipher = cipher(seed: process)
            for record in 0..<100 {
                if record % 7 == 0 { cipher.beginFile() }
                streams.insert(sealed([UInt8](repeating: 0, count: 16), by: cipher).prefix(16))
            }
        }
        #expect(streams.count == 1000)
    }
}
