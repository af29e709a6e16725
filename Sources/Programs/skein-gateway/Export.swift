import Foundation
import HTTPTypes
import Hummingbird
import NIOCore
import Skein

/// All pairs with a prefix as a stream, one JSON object per line.
extension Routes {
    private struct Line: Encodable {
        var key, value: String
        /// Set where the caller wants text, but the pair is not text.
        var encoding: Encoding?
        /// Seconds, within the range that an upload accepts.
        var ttl: Double?

        init(_ pair: Piece, _ encoding: Encoding) {
            ttl = pair.milliseconds.map { Double(min(max(1, $0), 9_999_999_999_999)) / 1000 }
            if encoding == .text, let key = try? encoding.encode(pair.key),
                let value = try? encoding.encode(pair.value)
            {
                (self.key, self.value) = (key, value)
            } else {
                key = Data(pair.key).base64EncodedString()
                value = Data(pair.value).base64EncodedString()
                self.encoding = encoding == .text ? .base64 : nil
            }
        }
    }

    /// While one part is written, the next one is read.
    func exportPairs(_ request: Request) async throws -> Response {
        let query = try Query(request)
        let encoding = try Encoding(query)
        let prefix = query.bytes("prefix") ?? []
        let permit = try await clients.permit(for: request)
        let client = permit.pair.cluster
        // A failure before the first byte still has a status.
        let first = try await client.part(prefix: prefix, cursor: "0")
        let probe: Permit.Check = { [key = first?.pieces.first?.key ?? prefix] in
            _ = try await client.keyPage(prefix: prefix, limit: 1)
            try await client.command("GETRANGE", key, 0, 0)
            try await client.command("PTTL", key)
        }
        let body = ResponseBody { writer in
            try await permit.enforce(probe: probe) {
                var rest = first
                while let part = rest {
                    async let next = client.part(prefix: prefix, cursor: part.cursor)
                    var output = ByteBuffer()
                    for piece in part.pieces {
                        try permit.check()
                        guard let pair = try await client.pair(from: piece) else { continue }
                        output.writeBytes(try JSONEncoder.compact.encode(Line(pair, encoding)))
                        output.writeInteger(UInt8(ascii: "\n"))
                        if output.readableBytes >= 1 << 16 {
                            try await permit.write(output, to: &writer)
                            output.clear()
                        }
                    }
                    try await permit.write(output, to: &writer)
                    rest = try await next
                }
            }
            try await writer.finish(nil)
        }
        return Response(status: .ok, headers: [.contentType: "application/x-ndjson"], body: body)
    }
}

/// A key with its value, or with the beginning of its value.
private struct Piece {
    var key, value: [UInt8]
    /// Its time to live; nil if it does not expire.
    var milliseconds: Int?

    /// Nil if the key is gone, or has been replaced by another type.
    init?(_ key: [UInt8], value: Result<Reply, SkeinError>, pttl: Result<Reply, SkeinError>) throws
    {
        if case .failure(.refused(let error)) = value, error.code == "WRONGTYPE" { return nil }
        guard let bytes = try value.get().bytes, let life = try pttl.get().integer, life != -2
        else { return nil }
        self.key = key
        self.value = bytes
        milliseconds = life < 0 ? nil : Int(life)
    }
}

/// Keys with the beginnings of their values.
private struct Part {
    var pieces: [Piece]
    /// For the next part; nil if this is the last one.
    var cursor: String?
}

extension SkeinClient {
    /// Longer values are read one at a time. So a part needs at most 16 MB.
    private static let pieceMax = 16 << 10

    /// Nil if there is no cursor: the part before was the last one.
    fileprivate func part(prefix: [UInt8], cursor: String?) async throws -> Part? {
        guard let cursor else { return nil }
        let page = try await keyPage(prefix: prefix, cursor: cursor)
        let replies = try await pipeline(
            page.keys.flatMap {
                [Command("GETRANGE", $0, 0, Self.pieceMax - 1), Command("PTTL", $0)]
            })
        let pieces = try page.keys.enumerated().compactMap { at, key in
            try Piece(key, value: replies[2 * at], pttl: replies[2 * at + 1])
        }
        return Part(pieces: pieces, cursor: page.cursor)
    }

    /// Reads what a piece does not tell. Nil if the key is gone.
    fileprivate func pair(from piece: Piece) async throws -> Piece? {
        guard piece.value.isEmpty || piece.value.count == Self.pieceMax else { return piece }
        let replies = try await pipeline([Command("GET", piece.key), Command("PTTL", piece.key)])
        return try Piece(piece.key, value: replies[0], pttl: replies[1])
    }
}
