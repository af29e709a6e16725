public import Bytes

/// One record of the stream by which a node sends messages of PUBLISH to another one, and tells it
/// what its own clients are subscribed to:
///
///     u8 kind | u8 topic kind | varint number | varint length, name | varint length, text
///
/// `published` frames carry the stream. They cut it anywhere, so a message may be longer than a
/// frame, and many short ones share one.
public struct PublishedRecord: ~Escapable {
    public enum Kind: UInt8, Sendable {
        /// `text` was published to the channel `name`.
        case message = 1
        /// `number` of the sender's clients are subscribed to the topic `name`; 0 for none any more.
        case subscribers = 2
        /// The sender has told all its subscriptions up to here, and asks for `seen` with the same
        /// `number`.
        case mark = 3
        case seen = 4
        /// The sender has taken up `number` more bytes of the receiver's stream.
        case taken = 5
    }

    public let kind: Kind
    /// The raw value of a `TopicKind`.
    public let topic: UInt8
    public let number: UInt64
    public let name: Span<UInt8>
    public let text: Span<UInt8>
    /// Bytes of the input that the record takes.
    public let length: Int

    /// The first record in `input`, or nil if it is not complete yet.
    @_lifetime(copy input)
    public init?(in input: Span<UInt8>) throws(DecodeError) {
        var reader = ByteReader(input)
        do throws(DecodeError) {
            kind = try reader.readCase("record")
            topic = try reader.read()
            number = try reader.readVarint()
            let names = try reader.readCount()
            guard names <= PeerLimits.publishedBytesMax else { throw .invalid("channel") }
            name = try reader.readBytes(names)
            let texts = try reader.readCount()
            guard texts <= PeerLimits.publishedBytesMax else { throw .invalid("message") }
            text = try reader.readBytes(texts)
            length = reader.offset
        } catch .truncated {
            return nil
        }
    }

    public static func encode(
        _ kind: Kind, topic: UInt8 = 0, number: UInt64 = 0, name: Span<UInt8> = Span(),
        text: Span<UInt8> = Span(), into bytes: inout ByteBuffer
    ) {
        bytes.append(kind.rawValue)
        bytes.append(topic)
        bytes.append(varint: number)
        bytes.append(lengthPrefixed: name)
        bytes.append(lengthPrefixed: text)
    }
}
