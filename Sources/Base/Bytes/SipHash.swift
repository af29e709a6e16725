/// SipHash-2-4 (Aumasson, Bernstein 2012) with a 128-bit key: determines the order of keys and
/// elements.
///
/// The key is the cluster's seed from genesis, so that replicas agree and clients cannot construct
/// collisions.
public struct SipHash: Sendable, Equatable {
    /// The two halves of the key.
    public let key0: UInt64
    public let key1: UInt64

    public init(key0: UInt64, key1: UInt64) {
        self.key0 = key0
        self.key1 = key1
    }

    /// The 64-bit hash of `bytes`.
    public func hash(_ bytes: Span<UInt8>) -> UInt64 {
        var state = State(key0, key1)
        let count = bytes.count
        unsafe bytes.withUnsafeBufferPointer { pointer in
            var offset = 0
            while offset + 8 <= count {
                state.absorb(
                    UInt64(
                        littleEndian: unsafe UnsafeRawPointer(pointer.baseAddress! + offset)
                            .loadUnaligned(as: UInt64.self)))
                offset += 8
            }
            var last = UInt64(truncatingIfNeeded: count) << 56
            var shift: UInt64 = 0
            while offset < count {
                unsafe last |= UInt64(pointer[offset]) << shift
                shift += 8
                offset += 1
            }
            state.absorb(last)
        }
        return state.finish()
    }

    /// The four state words. They are in a struct, because a local function over captured variables
    /// checks exclusive access at run time in every round: 2.1 us for 16 bytes instead of 20 ns.
    private struct State {
        var v0: UInt64
        var v1: UInt64
        var v2: UInt64
        var v3: UInt64

        @inline(__always)
        init(_ key0: UInt64, _ key1: UInt64) {
            v0 = key0 ^ 0x736f_6d65_7073_6575
            v1 = key1 ^ 0x646f_7261_6e64_6f6d
            v2 = key0 ^ 0x6c79_6765_6e65_7261
            v3 = key1 ^ 0x7465_6462_7974_6573
        }

        @inline(__always)
        mutating func absorb(_ word: UInt64) {
            v3 ^= word
            round()
            round()
            v0 ^= word
        }

        @inline(__always)
        mutating func finish() -> UInt64 {
            v2 ^= 0xff
            round()
            round()
            round()
            round()
            return v0 ^ v1 ^ v2 ^ v3
        }

        @inline(__always)
        private mutating func round() {
            v0 &+= v1
            v1 = v1 << 13 | v1 >> 51
            v1 ^= v0
            v0 = v0 << 32 | v0 >> 32
            v2 &+= v3
            v3 = v3 << 16 | v3 >> 48
            v3 ^= v2
            v0 &+= v3
            v3 = v3 << 21 | v3 >> 43
            v3 ^= v0
            v2 &+= v1
            v1 = v1 << 17 | v1 >> 47
            v1 ^= v2
            v2 = v2 << 32 | v2 >> 32
        }
    }
}
