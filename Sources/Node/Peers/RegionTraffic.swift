/// The bytes that this node has exchanged with each region over its links, its own region included.
///
/// The totals never decrease while the process runs, even if a region's nodes are removed. They do
/// not include heartbeats, or the overhead of TLS and TCP.
public struct RegionTraffic {
    /// The traffic with one region.
    public struct Totals {
        public let name: String
        /// Bytes after compression.
        public internal(set) var sentBytes = 0
        public internal(set) var receivedBytes = 0
        var savedSending = 0
        var savedReceiving = 0

        /// What `sentBytes` would be without compression.
        public var sentRawBytes: Int { sentBytes + savedSending }
        /// What `receivedBytes` would be without compression.
        public var receivedRawBytes: Int { receivedBytes + savedReceiving }
    }

    /// Further regions are not counted.
    private static let regionsMax = 256

    /// Sorted by name.
    public private(set) var regions: [Totals] = []

    /// A region's totals; zeros if there was no traffic.
    public subscript(name: String) -> Totals {
        regions.first { $0.name == name } ?? Totals(name: name)
    }

    /// Does nothing for the empty name, which nodes without a region have.
    mutating func update(_ name: String, _ change: (inout Totals) -> Void) {
        guard !name.isEmpty else { return }
        let at = regions.firstIndex { $0.name >= name } ?? regions.endIndex
        if at == regions.endIndex || regions[at].name != name {
            guard regions.count < Self.regionsMax else { return }
            regions.insert(Totals(name: name), at: at)
        }
        change(&regions[at])
    }
}
