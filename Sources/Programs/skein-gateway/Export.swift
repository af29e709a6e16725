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

        init(_ pair: KeyListing.Element, _ encoding: Encoding) {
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

/// Keys with the beginnings of their values.
private struct Part {
    var pieces: [KeyListing.Element]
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
            page.keys.map { Command("GETRANGE", $0, 0, Self.pieceMax - 1) })
        var part = Part(pieces: [], cursor: page.cursor)
        for (key, reply) in zip(page.keys, replies) {
            // It has been replaced by another type.
            if case .failure(.refused(let error)) = reply, error.code == "WRONGTYPE" { continue }
            part.pieces.append(.init(key: key, value: try reply.get().bytes ?? []))
        }
        return part
    }

    /// Reads what a piece does not tell. Nil if the key is gone.
    fileprivate func pair(from piece: KeyListing.Element) async throws -> KeyListing.Element? {
        guard piece.value.isEmpty || piece.value.count == Self.pieceMax else { return piece }
        do {
            return try await get(piece.key, as: [UInt8].self).map {
                .init(key: piece.key, value: $0)
            }
        } catch SkeinError.refused(let error) where error.code == "WRONGTYPE" {
            return nil
        }
    }
}
