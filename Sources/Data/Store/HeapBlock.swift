/// The actual sizes of heap blocks, so that `memoryBytes` agrees with the size of the process.
///
/// glibc adds a word to each block and rounds up to a multiple of 16 bytes, at least 32; a block of
/// 128 KB or more is mapped separately, in whole pages. Other allocators round a little
/// differently. The sizes are for operators and for `maxmemory`, and never part of replicated
/// state.
enum HeapBlock {
    private static let mappedMin = 128 * 1024
    private static let pageBytes = 4096

    /// The actual size of a block for `requested` bytes; 0 for none.
    static func bytes(_ requested: Int) -> Int {
        guard requested > 0 else { return 0 }
        guard requested < mappedMin else {
            return (requested + 16 + pageBytes - 1) / pageBytes * pageBytes
        }
        return max(32, (requested + 8 + 15) / 16 * 16)
    }

    /// The largest request whose block is no larger than the one for `requested` bytes.
    static func usable(_ requested: Int) -> Int {
        max(24, (requested + 7) / 16 * 16 + 8)
    }

    /// The actual size of a heap block for one `T`.
    static func box<T: ~Copyable>(of: T.Type) -> Int { bytes(MemoryLayout<T>.size) }
}
