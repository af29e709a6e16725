import Foundation
import HTTPTypes
import Hummingbird
import JSONCoding
import NIOCore

extension JSONEncoder {
    static let compact = {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return encoder
    }()
}

extension Response {
    /// A JSON body.
    static func json(_ value: some Encodable, status: HTTPResponse.Status = .ok) -> Response {
        guard let data = try? JSONEncoder.compact.encode(value) else {
            return Response(status: .internalServerError)
        }
        return json(bytes: ByteBuffer(bytes: data), status: status)
    }

    static func json(document: JSON, status: HTTPResponse.Status = .ok) -> Response {
        json(bytes: ByteBuffer(string: document.text), status: status)
    }

    static func json(bytes: ByteBuffer, status: HTTPResponse.Status = .ok) -> Response {
        var headers: HTTPFields = [.contentType: "application/json"]
        headers[.contentLength] = String(bytes.readableBytes)
        return Response(
            status: status, headers: headers, body: .init(byteBuffer: bytes))
    }
}

extension Decodable {
    /// Reads a JSON body; what is wrong with it is the caller's fault.
    static func read(_ json: ByteBuffer) throws -> Self {
        do {
            return try JSONDecoder().decode(Self.self, from: Data(json.readableBytesView))
        } catch DecodingError.keyNotFound(let key, _) {
            throw Failure(.badRequest, "\"\(key.stringValue)\" is missing")
        } catch DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(
            _, let context)
        {
            let name = context.codingPath.last.map { "\"\($0.stringValue)\"" } ?? "the body"
            throw Failure(.badRequest, "\(name) has the wrong type")
        } catch DecodingError.dataCorrupted(let context) where !context.codingPath.isEmpty {
            throw Failure(
                .badRequest, "\"\(context.codingPath.last!.stringValue)\" has no valid value")
        } catch {
            throw Failure(.badRequest, "the body is not JSON")
        }
    }
}

/// How strings travel in JSON: as text, or as base64 with `?encoding=base64`, which also carries binary values.
enum Encoding: String, Codable {
    case text, base64

    init(_ query: Query) throws {
        let name = query["encoding"] ?? "text"
        guard let encoding = Encoding(rawValue: name) else {
            throw Failure(.badRequest, "no such encoding: \(name)")
        }
        self = encoding
    }

    func decode(_ string: String) throws -> [UInt8] {
        guard self == .base64 else { return Array(string.utf8) }
        guard let bytes = Base64.decode(string) else {
            // It is not quoted, because it may be a password, and errors are logged.
            throw Failure(.badRequest, "a string is not base64")
        }
        return bytes
    }

    func encode(_ bytes: [UInt8]) throws -> String {
        guard self == .text else { return Data(bytes).base64EncodedString() }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw Failure(.unprocessableContent, "the value is not text: ask with ?encoding=base64")
        }
        return text
    }
}

enum Base64 {
    static func decode(_ text: String) -> [UInt8]? { Data(base64Encoded: text).map { Array($0) } }
}

/// The query of a URL, decoded.
struct Query {
    private static let fieldsMax = 64

    private var fields: [(name: String, value: [UInt8])] = []

    init(_ request: Request) throws {
        let texts = Array((request.uri.query ?? "").utf8).split(
            separator: UInt8(ascii: "&"), maxSplits: Self.fieldsMax)
        guard texts.count <= Self.fieldsMax else {
            throw Failure(.badRequest, "the query has more than \(Self.fieldsMax) fields")
        }
        for field in texts {
            let parts = field.split(
                separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            let name = String(
                decoding: try PercentEncoding.decode(parts[0], plusIsSpace: true), as: UTF8.self)
            let value =
                parts.count > 1 ? try PercentEncoding.decode(parts[1], plusIsSpace: true) : []
            fields.append((name, value))
        }
    }

    func bytes(_ name: String) -> [UInt8]? { fields.first { $0.name == name }?.value }

    subscript(name: String) -> String? { bytes(name).map { String(decoding: $0, as: UTF8.self) } }

    /// Nil if the query does not have it.
    func integer(_ name: String, in range: ClosedRange<Int>) throws -> Int? {
        guard let text = self[name] else { return nil }
        guard let number = Int(text), range.contains(number) else {
            throw Failure(
                .badRequest,
                "\"\(name)\" must be a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}

enum PercentEncoding {
    /// Keys are bytes, so they are not restricted to UTF-8.
    static func decode(_ text: ArraySlice<UInt8>, plusIsSpace: Bool = false) throws -> [UInt8] {
        var bytes: [UInt8] = []
        var rest = text
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "+"), plusIsSpace {
                bytes.append(UInt8(ascii: " "))
            } else if byte == UInt8(ascii: "%") {
                guard rest.count >= 2,
                    let high = Character(UnicodeScalar(rest.removeFirst())).hexDigitValue,
                    let low = Character(UnicodeScalar(rest.removeFirst())).hexDigitValue
                else {
                    throw Failure(.badRequest, "the URL has a % without two hexadecimal digits")
                }
                bytes.append(UInt8(high * 16 + low))
            } else {
                bytes.append(byte)
            }
        }
        return bytes
    }
}
